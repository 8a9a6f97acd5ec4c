// The list of what is wrong, which /status carries and which `bellhop status` and the page print. A new kind
// of problem needs only a change in problem_list.cpp. docs/metrics.md, "Problems", has an entry's members.
//
// The list is made from the other members of /status. So it shows the TCP address nothing that those hide,
// and a command can make it for a daemon from before 0.8.0. Pure. Both functions throw nlohmann's exceptions
// for other JSON.
#pragma once

#include <nlohmann/json_fwd.hpp>

namespace bellhop {

// The warnings come last.
nlohmann::ordered_json problems_of_status(const nlohmann::ordered_json& status);
// The part of it that depths/depths_json.h shows.
nlohmann::ordered_json problems_of_depths(const nlohmann::ordered_json& depths);

}  // namespace bellhop
