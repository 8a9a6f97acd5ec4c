// /status: the state of the daemon as one JSON object. The page and `bellhop status` are made from it.
//
// These are the members whose meaning is not obvious from their names.
//
// Pipelines:
// - `role.declared` is false if the file has no `role`. The other members then say only what is possible.
// - `steps[].retries`, `.dead_letters` and `.undos` count the step's retries, dead letters and undos, as the
//   metrics with those names do. `steps[].requeued` counts the same deliveries as the metric
//   `failures_requeued_total`.
// - `steps[].oldest_unsettled_ms` is the age of the step's oldest delivery that a worker has not yet
//   acknowledged or rejected. It is 0 if there is no such delivery.
// - `timed_out_consumers`, `stalled_steps` and `refused_declarations` list what `status` reports as `TIMED
//   OUT`, `STALLED` and `NOT DECLARED`.
// - `http.stalled` lists the queues that are `STALLED` by the service of `work --post`, with `seconds` and
//   `reason`.
// - `requeue_loops` lists the steps without `retry` that are `LOOPING`, and `looping_queues` lists any other
//   such queue. There, `requeues` counts only redelivered messages, and counts the messages that are requeued
//   together once.
// - `dropping_queues` lists the queues that `status` reports as `UNSAFE QUEUE`. Each entry has `vhost`,
//   `queue`, `seen` (when bellhop saw the queue) and `policy` (a command that sets a suitable policy).
//
// Stores, broker and losses:
// - `checks[].reason` is the latest error of a store that fails. It is present only with the texts.
// - `stores[].id` is the store's id. For a directory, `stores[].disk` has the size and the free space of its
//   disk.
// - `stores[].loses_failed_payloads` is true for a directory that `status` reports as `READ-ONLY`.
// - `stores[].failure` is present if the store's latest operation failed. It has the members `operation`,
//   `at` and `reason`.
// - `stores[].failed_uploads` counts the uploads that have failed since the latest one that succeeded. It has
//   the members `count`, `latest` and `reason`, and is present for two hours after the latest failure.
// - `stores[].silent_seconds` is present while a message has waited 10 s or more for the store, and the store
//   has answered nothing in that time. If a bucket has answered only with errors, `retried_seconds` is
//   present instead.
// - `stores[].can_fall_back` is false if `inline_fallback` can have no effect, for example because the store
//   encrypts.
// - `stores[].too_large` is present after the bucket has refused a request as too large (413).
// - `stores[].forbidden_read` is present for a minute after the bucket has answered a read with 403.
// - `large_bodies` lists the exchanges and queues to which clients publish the most bytes in bodies of 64 KiB
//   or more.
// - `broker.lockout` and `broker.lockout_reason` say why new connections to the broker fail.
// - `broker.away_seconds` says for how long this process has seen the broker down.
// - `forbidden_publishes` lists up to 16 exchanges that `status` reports as `FORBIDDEN`. Each entry has
//   `vhost`, `exchange`, `count`, `latest`, `reason` and `cause`. The cause is `write` or `topic` for a
//   missing permission, and `internal` for an exchange to which nobody may publish.
// - `spool.vhosts[].refusals` lists up to 64 refusals for which spooled messages wait, each with `exchange`,
//   `cause` and `reason`.
// - `losses` lists the work that was recently lost. Each entry has `kind`, `queue`, `count` and `latest`,
//   which is the time of the latest loss. Dropped publishes also have the count `without_confirms`, and
//   rejected runs have `dead_letter_exchange` if bellhop knows that exchange.
//
// Waits:
// - `waits_for` lists the steps and stores that waiting deliveries need, and that the configuration lacks.
//   `held_for_unknown_stores` counts the deliveries whose claims name such a store.
// - `wait_times.publish` and `wait_times.delivery` each have two members. `ms` has the time spent waiting for
//   each reason, and `messages` is the number of messages that passed in the same period.
// - `wait_times.window_ms` is the length of that period, which is about the last minute.
// - `sessions[].waits_for` has the members `publish` and `delivery`. Each is the reason for which the
//   connection's messages are waiting now in that direction, or `null`.
// - `long_waits` lists the waits that `status` reports as `WAITING`. Each entry has `kind`, `count`, `queue`,
//   `for`, `since`, `seconds` and `reason`. If `for` names a store, `store` has that store's name.
// - `long_waits[].behind` says how many of the deliveries in `count` wait only because an earlier delivery is
//   waiting.
//
// `long_waits` can show a wait as up to 5 s shorter than it is. It does not list a client that waits for a
// broker connection, because `broker.connect_timeout` ends that wait.
//
// Depths:
// - A step has `http_workers`, the HTTP clients that wait for a message or work on one, and `lost_workers`,
//   its retries with the reason `worker lost`. `pipelines --json` has them too.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "daemon/admin/history.h"
#include "daemon/admin/sources.h"

namespace bellhop {

// Any thread. Without `with_texts`, it leaves out run ids that a sender has chosen, the reasons of waits,
// losses, a store's failure and a lockout, and the file's errors.
// `depths`, unless it is null, becomes the member of that name.
std::string status_json(const AdminSources& sources, const History& history, bool with_texts,
                        const nlohmann::ordered_json* depths = nullptr);

}  // namespace bellhop
