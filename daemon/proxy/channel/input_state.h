// The life of an *input*, which is an unsettled delivery from a step or a queue with a rule. It has one
// state, and while it waits one deadline. Channel::move makes every transition, and gives the tag to the
// client in `with_worker` and to bellhop in every other state. A *settlement* is the worker's ack, nack or
// reject.
//
//   arriving ─► with_worker ─a settlement that no rule takes─────────────────► finish_input()
//      │         ▲  │  │  └─bellhop-ack─► in_hop ─confirmed──────────────────► finish_input()
//      │         └──│──│──────refused───────┘
//      │            │  └─a settlement─► awaits_… ─its event or deadline: the settlement is judged again
//      │            ▼                      │
//      │         in_reply ◄─a reply────────┘
//      │            ▼
//      └───────► in_lane ◄─a failure, or a hop that bellhop makes; from any state but in_hop
//                   └─its hop or copy is confirmed, or it was held for too long─► finish_input()
//
// A recover or the channel's end gives an input back to the broker from any state, so whoever refers to one
// looks it up again (Channels::find_input). Plain state.
#pragma once

#include <cstdint>

namespace bellhop {

enum class InputState : uint8_t {
  arriving,  // its worker does not have it yet
  with_worker,
  // Acknowledged, or about to be overruled by a resend. A result may still come.
  awaits_hop,       // of its run, which is under way on any channel or connection
  awaits_resend,    // or another publish that is arriving or may come (settle/resends.h)
  awaits_late_hop,  // which its ack may have overtaken (settle/late_hops.h)
  awaits_reply,     // settle/replies.h
  awaits_reload,    // its plan header has the step advance by itself, and the file does not
  awaits_commit,    // of its channel's transaction

  // Given back, or to be tried again.
  awaits_cancel,  // which makes its reject free (settle/lost_workers.h)
  awaits_credit,  // AMQP 1.0: which shows that its worker goes on (amqp10/outcomes.h)
  awaits_close,   // which requeues it at its place
  awaits_store,   // which has refused its reply
  in_hop,         // of the client's
  in_reply,       // which is arriving
  in_lane,        // settle/replacement_queue.h
};

constexpr bool is_waiting(InputState state) {
  return state >= InputState::awaits_hop && state <= InputState::awaits_store;
}

// Nothing has decided the attempt yet, so a copy to the step's `fails_to` does.
constexpr bool has_failure_copies(InputState state) {
  return state >= InputState::with_worker && state <= InputState::awaits_resend;
}

// How a worker has settled a delivery.
enum class AckKind : uint8_t {
  none,
  ack,
  requeue,    // basic.nack with requeue
  hand_back,  // basic.reject with requeue, or a nack of all, which workers send just before they cancel
  reject,     // either of them without requeue
};

}  // namespace bellhop
