// The entries of the manual that excuse a story with a spool, and the symptoms of the faults that have none.
#pragma once

#include "test/unit/daemon/proxy/stories/manual.h"

namespace bellhop::test::model::manual {

inline constexpr std::string_view spool_outage =
    "docs/spool.md: Clients during an outage; prevented by Use publisher confirms";
inline constexpr std::string_view spool_disk =
    "docs/spool.md: Disk and host failures; prevented by Use publisher confirms";
inline constexpr std::string_view spool_in_flight = "daemon/proxy/offline/standby.h: rule 1";
inline constexpr std::string_view spool_closes =
    "daemon/proxy/offline/standby.h: rule 2; prevented by Use publisher confirms";
inline constexpr std::string_view spool_full =
    "daemon/proxy/offline/standby.h: rule 5; prevented by Use publisher confirms";
inline constexpr std::string_view spool_repeats = "daemon/spool/forward/refused_lines.h: rule 13";
inline constexpr std::string_view spool_passed_by =
    "daemon/proxy/offline/standby.h: rule 4; prevented by Use publisher confirms";
inline constexpr std::string_view guests_in_drain =
    "daemon/proxy/offline/standby_publishes.h: rule 4; prevented by Use publisher confirms";
inline constexpr std::string_view unread_in_alarm = "daemon/proxy/publish/publish_frames.h: rule 1";

}  // namespace bellhop::test::model::manual

// Each is the whole text of a story's fault. Only a rare trait or a rare moment leads to it.
namespace bellhop::test::model::spooling::symptom {

inline constexpr const char* slow_refusal =
    "with spool.when: always, a client waits for the broker behind the spool's refusal of a publish";
inline constexpr const char* blocked_consumer_in_drain =
    "a drain gives up a consumer's blocked link early, with a publish that the broker has not read";

}  // namespace bellhop::test::model::spooling::symptom
