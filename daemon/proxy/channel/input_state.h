// The life of an *input*, which is an unsettled delivery from a step or a queue with a rule. It has one
// state, and while it waits one deadline. Channel::move makes every transition, and gives the tag to the
// client in `with_worker` and to bellhop in every other state. A *settlement* is the worker's ack, nack or
// reject.
//
//   from                 by                                          to
//   arriving             its last byte                               with_worker
//   with_worker          a settlement                                a wait, or finish_input()
//   a wait               its event or deadline: it is judged again   a wait, or finish_input()
//   with_worker, a wait  a hop with bellhop-ack                      in_hop
//   with_worker, a wait  a reply                                     in_reply
//   with_worker, a wait  a requeue by bellhop                        given_back, or finish_input()
//   awaits_commit        a rollback                                  with_worker
//   awaits_credit        its outcome is queued again                 with_worker
//   in_hop               a refusal before its worker's settlement    with_worker
//   in_hop               a refusal after it                          hop_refused; given_back if closed
//   in_reply             a store's refusal                           awaits_store
//   in_reply             its worker's end cuts the reply off         with_worker, and is lost with it
//   any but in_hop       a failure, or a hop that bellhop makes      in_lane
//   in_hop, in_lane      the confirm; in a lane also a long hold     finish_input()
//   given_back           the requeue is written                      finish_input()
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
  hop_refused,      // after the hop had taken it; the ack is judged again at the end of this turn
  awaits_resend,    // or another publish that is arriving or may come (settle/resends.h)
  awaits_late_hop,  // which its ack may have overtaken (match/ack_wait.h)
  awaits_reply,     // settle/replies.h
  awaits_reload,    // which may give its step the `advance` of its plan header (settle/settler.h)
  awaits_commit,    // of its channel's transaction

  // Given back, or to be tried again.
  awaits_cancel,  // which makes its reject free (settle/lost_workers.h)
  awaits_credit,  // AMQP 1.0: which shows that its worker goes on (amqp10/outcomes.h)
  awaits_close,   // which requeues it at its place
  awaits_store,   // which has refused its reply

  // These have no deadline.
  in_hop,      // of the client's
  in_reply,    // which is arriving
  in_lane,     // settle/replacement_queue.h
  given_back,  // to the broker
};

constexpr bool is_waiting(InputState state) {
  return state >= InputState::awaits_hop && state <= InputState::awaits_store;
}

// Its ack depends on a hop that has begun.
constexpr bool has_open_hop(InputState state) {
  return state == InputState::awaits_hop || state == InputState::hop_refused;
}

// Nothing has decided the attempt yet, so a copy to the step's `fails_to` does.
constexpr bool has_failure_copies(InputState state) {
  return state >= InputState::with_worker && state <= InputState::awaits_resend;
}

}  // namespace bellhop
