// What a story of the third range of seeds has beyond one of the second: workers that consume on several
// channels, a broker that joins its nacks, and a service in place of the reader.
#pragma once

#include "test/unit/daemon/proxy/stories/second_range.h"
#include "test/unit/daemon/proxy/stories/service.h"

namespace bellhop::test::model {

// Before the story's incidents and habits are chosen.
inline void choose_third_range_traits(Clock& clock, SecondRange& second, Broker& broker, Setting& setting,
                                      Work& work) {
  if (!clock.one_in(3)) {
    broker.joins_acks = broker.joins_nacks = second.has_trait("the broker joins its nacks", 1);
    if (second.has_trait("queues are slow to confirm", 2)) broker.confirm_ms_max = 60;
  }
  // A worker takes one job at a time, so the jobs of its other channels would time out. Nobody could tell to
  // which channel's page a hop with a shared id belongs.
  if (setting.has(by_get | timed | disagrees) || !setting.shared_id.empty() || clock.one_in(4)) return;
  second.has_trait("workers consume on several channels", 1);
  setting.facts |= several_channels;
  work.last_consumer_channel = clock.one_in(2) ? 2 : 3;
}

// After that.
inline Service::Plan choose_service(Clock& clock, SecondRange& second, const Setting& setting,
                                    bool is_prompt) {
  using enum Service::Mode;
  Service::Plan plan;
  plan.mode = second.has_trait("service: transactions", 5)  ? transactions
              : second.has_trait("service: no confirms", 2) ? plain
                                                            : confirms;
  plan.channels = static_cast<uint16_t>(2 + clock.below(3));
  plan.takes_alerts = second.has_trait("service: takes alerts with no_ack", 2);
  plan.rejects_unreadable = setting.rejects_unreadable;
  plan.is_prompt = is_prompt;
  return plan;
}

}  // namespace bellhop::test::model
