// PublishPump: releases what stands at the front of each channel's publish queue, in the client's order: a
// job whose store is done with it, a publish or a method behind it. Once a turn.
//
// Behind a dropped publish (Closing::close_after_flush) only publishes go on, with the declarations that they
// may need. Nothing passes that settles a delivery, because the dropped publish may have been its result.
//
// One thread (the session's).
#pragma once

#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/publish/client_methods.h"
#include "daemon/proxy/publish/get_order.h"
#include "daemon/proxy/publish/publish_writer.h"
#include "daemon/proxy/publish/upload_jobs.h"
#include "daemon/proxy/settle/hops.h"
#include "daemon/proxy/settle/verdicts.h"

namespace bellhop {

// Whether the job acknowledges or fails a delivery when it is released.
bool settles_input(const SessionState& state, const Channels& channels, Channel& channel,
                   const PublishJob& job);

class PublishPump : SessionPart {
 public:
  PublishPump(const SessionPart& session, BrokerWriter& to_broker, PublishWriter& writer, UploadJobs& jobs,
              PublishRefusals& refusals, Hops& hops, Verdicts& verdicts, Resends& resends, Replies& replies,
              ClientMethods& methods, GetOrder& gets)
      : SessionPart(session),
        to_broker_(to_broker),
        writer_(writer),
        jobs_(jobs),
        refusals_(refusals),
        hops_(hops),
        verdicts_(verdicts),
        resends_(resends),
        replies_(replies),
        methods_(methods),
        gets_(gets) {}

  // A method of the client that is no publish: applied and relayed at once, or after what it stands behind.
  void method(Channel& channel, const proto::Frame& frame);
  // Releases what is ready, on all channels. Once a turn. True: something was.
  bool pump();
  // Releases what is ready on one whose queue has changed while the client's frames are read: what follows
  // finds the channel as it is then.
  bool pump(Channel& channel);
  // No channel has anything that waits.
  bool is_idle() const { return memory_.leases(MemoryUse::queued_publish) == 0; }

 private:
  WaitReason wait_of_front(Channel& channel, const PublishQueue::Entry& front);
  WaitReason wait_of_method(Channel& channel, Bytes method);
  void note_wait(Channel& channel, WaitReason reason) const;
  bool begin_burst(Channel& channel);
  void release_job(Channel& channel, PublishJob& job, bool is_in_burst);
  void send_message(Channel& channel, PublishJob& job, bool is_in_burst);

  BrokerWriter& to_broker_;
  PublishWriter& writer_;
  UploadJobs& jobs_;
  PublishRefusals& refusals_;
  Hops& hops_;
  Verdicts& verdicts_;
  Resends& resends_;
  Replies& replies_;
  ClientMethods& methods_;
  GetOrder& gets_;
};

}  // namespace bellhop
