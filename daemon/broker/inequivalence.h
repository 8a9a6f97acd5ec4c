// Reads what a broker has under a name that bellhop declares otherwise. AMQP 0-9-1 cannot list the arguments
// of a queue or an exchange. But RabbitMQ refuses a declaration that differs, and names one difference
// (reply_texts.h). So bellhop takes that over into the declaration, declares again, and learns the next one,
// until the broker agrees. Pure; existing.h asks for a thread that may wait.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "daemon/broker/declarations.h"
#include "daemon/broker/reply_texts.h"

namespace bellhop {

enum class QueueType { unknown, classic, quorum, stream };

// The questions and their answers. Its owner sends question(), and gives each refusal to on_refusal().
class ArgumentProbe {
 public:
  explicit ArgumentProbe(Declaration first) : question_(std::move(first)) {}
  // Asks with a type that no queue can have. That makes no queue, and in the end a refusal names the type.
  static ArgumentProbe of_queue_type(const std::string& queue) {
    return ArgumentProbe({Declaration::Kind::queue, queue, "", "", {{"x-queue-type", "bellhop-asks"}}});
  }

  const Declaration& question() const { return question_; }
  // The difference that it names, until the next call. Null: it is about something else.
  const Difference* on_refusal(std::string_view text);
  // After a difference: makes the next question of it. False: there is none.
  bool advance();

  const std::vector<Difference>& differences() const { return differences_; }
  QueueType queue_type() const;

 private:
  Declaration question_;
  std::vector<Difference> differences_;
};

// Makes `item` agree with what is there. False: that cannot be expressed, because the value or its type is
// unknown.
bool take_over(Declaration& item, const Difference& difference);

// `no x-dead-letter-exchange (bellhop declares 'acemq.dlx'), x-message-ttl '5000' (bellhop declares none)`
std::string describe(const std::vector<Difference>& differences, const Declaration& wanted);

// The command for a policy that gives the queue the dead-lettering of `wanted` which its own arguments lack.
// A policy is no argument, so it suits every program that declares the queue. Empty when nothing is lacking,
// or when the queue's own arguments name another place: these win over a policy. Quoted for a POSIX shell.
std::string dead_letter_policy(const std::vector<Difference>& differences, const Declaration& wanted,
                               const std::string& vhost);

// Whether it declares a dead-letter, parked or failed queue.
bool is_kept_queue(const Declaration& item);
// Such a queue is there, and differs only as `kept_queues` would make it: it serves as well.
bool is_kept_queue_of_other_type(const std::vector<Difference>& differences, const Declaration& wanted);

// What the differences mean and what to do, as sentences that follow on others: they begin with a colon or a
// blank, and a command stands at the end. Empty when there is nothing to say.
std::string advice(const std::vector<Difference>& differences, const Declaration& wanted,
                   const std::string& vhost);

}  // namespace bellhop
