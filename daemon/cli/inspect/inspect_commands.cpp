#include "daemon/cli/inspect/inspect_commands.h"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <iostream>
#include <memory>

#include "daemon/base/problem_lines.h"
#include "daemon/cli/inspect/discard.h"
#include "daemon/cli/inspect/erase.h"
#include "daemon/cli/inspect/peek.h"
#include "daemon/cli/inspect/replay.h"
#include "daemon/cli/inspect/runs.h"
#include "daemon/cli/inspect/where.h"

namespace bellhop {

namespace {

constexpr const char* peek_footer =
    "peek shows the first messages of a queue. For each message, it shows why the message was parked or\n"
    "dead-lettered, and its properties and headers. It also shows the routing slip, with the current\n"
    "step in [brackets], and the claim, which names the stored payload. The messages stay in the queue,\n"
    "in their order, but are marked as redelivered. A stream is read from --offset, and is not changed.\n"
    "\n"
    "--payload writes the payload of the first selected message, byte for byte. It fails if no message\n"
    "is selected.\n"
    "\n"
    "To show a message, peek fetches it and then requeues it. A quorum queue drops a message that is\n"
    "requeued more often than its delivery limit allows, and before RabbitMQ 4.3 each peek counts\n"
    "towards that limit. So if a requeue might drop a message, peek replaces the message with a copy at\n"
    "the end of the queue. peek stops if it can see that a message is near the limit, or if the user\n"
    "may not publish such a copy. --force makes peek continue.\n"
    "\n"
    "A quorum queue with delayed retry (RabbitMQ 4.3) hides a requeued message until its delay is over.\n"
    "So peek reads such a queue only with --force. If a policy sets the delay, peek cannot know that\n"
    "beforehand, and reports afterwards that messages did not come back. A message that is waiting for\n"
    "such a retry is never shown.\n"
    "\n"
    "If the queue has consumers, a search or a summary may miss the messages that those consumers have\n"
    "received but not yet acknowledged. peek then warns you, and `incomplete` is true in the output of\n"
    "--json.\n"
    "\n"
    "Exit codes: 0 done (also for an empty queue), 1 the queue cannot be read, or something cannot be\n"
    "shown or saved, 2 wrong usage or configuration.";

constexpr const char* where_footer =
    "For each payload, `where` shows its store, location, size and age, whether its checksum is right,\n"
    "and how long it will still be kept. It looks for a KEY in every store of the configuration. With\n"
    "--queue, it reads the first messages of that queue as `bellhop peek` does, and looks for each\n"
    "payload in one store after another, until it finds the payload. It changes nothing in the stores.\n"
    "\n"
    "Given a run's id, `where` lists that run's payloads, with their store, size and time. If the\n"
    "pipeline has `track: true`, it also takes a message id or a correlation id, and draws the run's\n"
    "timeline. If such an id names several runs, it lists them, and shows their payloads only with --all.\n"
    "\n"
    "Exit codes: 0 every payload exists and is intact, 1 a payload is missing or damaged, or a store or\n"
    "the queue cannot be read, 2 wrong usage or configuration.";

constexpr const char* replay_footer =
    "Fix the cause first: mount the store, restore the payload under its key, or repair the worker.\n"
    "Then try the command with --dry-run.\n"
    "\n"
    "Each message goes back only to the queue in which it failed, with its original routing key. To\n"
    "keep that key, replay publishes through the fanout exchange bellhop.return.QUEUE, which it\n"
    "declares. If the user has no permission for that exchange, replay warns, and publishes with the\n"
    "queue's name as the routing key. replay learns the original queue from the name before .parked or\n"
    ".dlq, from the header x-death, or from the routing slip. If that queue is not certain, the message\n"
    "stays where it is, and you must name the queue with --to.\n"
    "\n"
    "Without --body, the body is not changed, so a message whose payload is in a store still refers to\n"
    "that payload. replay restores the properties that parking changed: expiration, CC, BCC and\n"
    "user-id. It removes the headers x-death and x-acemq-error, and sets x-acemq-attempt to 1. It adds\n"
    "acemq-replayed-from, acemq-replayed-at and acemq-replay-count. If --to names another destination,\n"
    "the broker also routes the message by its CC and BCC headers again, unless you give --without-cc.\n"
    "\n"
    "A replayed message gets all its retries again, beginning with the first delay.\n"
    "\n"
    "A run in PIPELINE.failed has been undone. Say with --step where it starts again, as a new run with a\n"
    "new run id. Its message has the payload that the failed step received. If a step that runs again\n"
    "can have changed that payload, the message stays, and replay lists the run's payloads. Choose one\n"
    "of them with --payload, give a new one with --body, or keep the current one with --keep-payload.\n"
    "\n"
    "With --parked, replay visits the .parked queue of every step, of every queue that the configuration\n"
    "names exactly, and of every queue from which the running bellhop has parked. Add\n"
    "--store-unavailable after a store's outage, so that the failures of workers stay.\n"
    "\n"
    "With --from, replay reads the messages from a folder that `discard --save` wrote, and treats them\n"
    "as if they were still in their queue. You then have to give QUEUE only if the files name no queue,\n"
    "or more than one. A payload that is no longer in its store is stored again. Once a message is\n"
    "sent, its file NNNN.json is renamed to NNNN.json.replayed.\n"
    "\n"
    "replay removes a message only after the broker has confirmed it at its destination. If no queue\n"
    "accepts a message, no store has its payload, or the correction of an encrypted payload cannot be\n"
    "encrypted, replay lists the message and leaves it where it is. replay takes at most as many\n"
    "messages as the queue had at the start. If replay is killed or loses the broker, run it again. Up\n"
    "to 256 messages that had just been sent then arrive twice, with the same message-id. A quorum\n"
    "queue may then also drop messages that exceed its delivery limit.\n"
    "\n"
    "Exit codes: 0 every selected message was sent back, 1 a selected message was not sent or something\n"
    "else went wrong, 2 wrong usage or configuration.";

constexpr const char* discard_footer =
    "Select messages with options such as --reason or --id, or give --all. On a terminal, discard shows\n"
    "the selection and asks before it removes anything. Without a terminal, you must give --yes.\n"
    "\n"
    "The messages that are not selected stay in the queue, but discard has to fetch and requeue them,\n"
    "as `bellhop peek` does. The payloads of discarded messages stay in their store until its retention\n"
    "removes them. With --save, a message is removed only after it and its payload have been written to\n"
    "disk. With --all --yes, no message has to be requeued, so the command also works for a user\n"
    "without write permission, and during a broker alarm.\n"
    "\n"
    "Exit codes: 0 every selected message was removed, 1 a selected message was not removed, or no\n"
    "message has the given reason, group or id, or something else went wrong, 2 wrong usage or\n"
    "configuration.";

constexpr const char* erase_footer =
    "erase removes every payload of the given runs from every store of the configuration. It also\n"
    "removes their messages from the .dlq, .parked and .failed queues, which it reads as `bellhop peek`\n"
    "does. A message elsewhere that still refers to an erased payload will be parked. On a terminal,\n"
    "erase asks before it removes anything. Without a terminal, you must give --yes. If it is killed,\n"
    "run it again.\n"
    "\n"
    "An ID is a run's id. If the pipeline has `track: true`, it may also be the message id or the\n"
    "correlation id with which the run started. erase then treats a restarted run and its successor as\n"
    "one, and refuses a run that is still under way. With --all, it may be an id of any hop or failed\n"
    "message, and the whole run is erased. A list on standard input must be UTF-8, with one column.\n"
    "\n"
    "erase keeps a failed message whose payload stays. It does not cover other queues, spools, saved\n"
    "folders, backups, or the ids and reasons in the stream bellhop.runs.\n"
    "\n"
    "Exit codes: 0 nothing of these IDs is left, 1 something may stay, and erase says why, 2 wrong usage\n"
    "or configuration.";

constexpr const char* runs_footer =
    "Pipelines with `track: true` record their runs in the stream bellhop.runs, which this command\n"
    "reads. A run is one message's way through a pipeline. Without an ID, the command lists the runs,\n"
    "with the latest at the bottom. With an ID, it draws that run's timeline, which shows each step's\n"
    "waiting time (as dots), working time (as hashes) and attempts. It then says where the run is now,\n"
    "and which command to use next.\n"
    "\n"
    "A run that has passed its last step is shown as `incomplete` instead of `finished` if its history\n"
    "has a gap. A run is shown as `ended` if a worker acknowledged it without sending it to the next\n"
    "step. The stream has no index, so use --since to speed up the command if the stream is long.\n"
    "\n"
    "If you give an ID and that run seems to be waiting at a step, the broker may have dead-lettered it\n"
    "unnoticed. So the command first searches the step's .dlq and .parked queues. The search marks\n"
    "their messages as redelivered. In a quorum queue, it may replace a message with a copy, as\n"
    "`bellhop peek` does.\n"
    "\n"
    "Exit codes: 0 done, 1 the stream cannot be read or has no such run, 2 wrong usage or\n"
    "configuration. With --expect-failure, the code is also 1 if the run succeeds at that step, stops\n"
    "somewhere else, never starts or takes longer than --timeout. With --expect-success, it is 1\n"
    "unless the run finishes within --timeout.";

std::ostream* terminal_for_progress() {
  return ::isatty(2) == 1 ? &std::cerr : nullptr;
}

// Adds a command with the selector's options. `selector` is set when `run` is called.
CLI::App& add_selecting(Commands& commands, const char* name, const char* summary, Selector& selector,
                        std::function<int(const config::Source&)> run) {
  const auto given = std::make_shared<SelectorOptions>();
  CLI::App& command = commands.add_with_config(
      name, summary, [given, &selector, run = std::move(run)](const config::Source& source) {
        auto parsed = Selector::of(*given);
        if (!parsed) return fail_with(2, std::cerr, parsed.error());
        selector = std::move(parsed.value());
        return run(source);
      });
  add_optional(command, "--reason", given->reason, "TEXT",
               "Only messages whose reason for failing contains this text");
  add_optional(command, "--group", given->group, "ID",
               "Only messages of this group, as shown by peek --summary or the status page");
  add_optional(command, "--id", given->id, "ID", "Only messages with this message, correlation or run id");
  add_optional(command, "--older-than", given->older_than, "TIME",
               "Only messages of at least this age, such as 2h");
  add_optional(command, "--match", given->match, "HEADER=TEXT",
               "Only messages that have this header with this text");
  command.add_flag("--store-unavailable", given->store_unavailable,
                   "Only messages that bellhop has parked because a store was unavailable");
  return command;
}

void add_visit(CLI::App& command, VisitOptions& visit) {
  visit.progress = terminal_for_progress();
  add_limit(command, visit.count, "Stop after N messages", 1000000);
  command.add_option("--vhost", visit.vhost, "Use this virtual host instead of the configured one")
      ->type_name("NAME");
  command.add_flag("--force", visit.force,
                   "Read a quorum queue even if a message is near the delivery limit, cannot be replaced "
                   "with a copy, or would be delayed by a requeue");
}

void add_offset(CLI::App& command, VisitOptions& visit) {
  command
      .add_option("--offset", visit.offset,
                  "Where to begin in a stream: first (the default), last, next, or a number")
      ->transform(CLI::IsMember({"first", "last", "next"}, CLI::ignore_case) | CLI::Number)
      ->type_name("OFFSET");
}

void add_peek(Commands& commands) {
  const auto to = std::make_shared<PeekOptions>();
  CLI::App& command = add_selecting(
      commands, "peek", "Show the first messages of a queue, without removing them (peek QUEUE)",
      to->visit.selector,
      [to](const config::Source& source) { return peek(source, *to, std::cout, std::cerr); });
  command.footer(peek_footer);
  command.add_option("QUEUE", to->visit.queue, "A queue's or stream's name")->required()->type_name("");
  add_visit(command, to->visit);
  add_offset(command, to->visit);
  command.add_flag("--body", to->body, "Also show the first 4 KiB of each payload");
  command
      .add_option("--save", to->save_dir,
                  "Save each payload and its message's details as new files in this folder")
      ->type_name("DIR");
  command
      .add_flag("--summary", to->summary,
                "Group the messages by their reason for failing, and print each group's size and the option "
                "that selects it")
      ->excludes("--limit")
      ->excludes("--body")
      ->excludes("--save");
  command
      .add_flag("--payload", to->payload,
                "Write the first selected message's whole payload to standard output, and print nothing else")
      ->excludes("--limit")
      ->excludes("--body")
      ->excludes("--save")
      ->excludes("--summary");
  add_json(command, to->json)->excludes("--payload");
}

void add_where(Commands& commands) {
  const auto to = std::make_shared<WhereOptions>();
  CLI::App& command = add_selecting(
      commands, "where", "Find a payload, or all payloads of a run (where KEY | ID | --queue QUEUE)",
      to->visit.selector,
      [to](const config::Source& source) { return where(source, *to, std::cout, std::cerr); });
  command.footer(where_footer);
  command.add_option("KEY", to->key, "A claim's key, its object's name, or an id of a run")->type_name("");
  command.add_option("--queue", to->visit.queue, "Find the payloads of the first messages in this queue")
      ->type_name("QUEUE");
  command.add_flag("--all", to->all, "Show every run that this id names")->excludes("--queue");
  to->visit.count = 100;
  add_visit(command, to->visit);
  add_offset(command, to->visit);
  command
      .add_option("--xxh128", to->xxh128,
                  "The checksum that KEY's payload should have (header bellhop-claim-xxh128)")
      ->type_name("HEX");
  add_json(command, to->json);
}

void add_discard(Commands& commands) {
  const auto to = std::make_shared<DiscardOptions>();
  CLI::App& command =
      add_selecting(commands, "discard", "Remove messages from a queue permanently (discard QUEUE)",
                    to->visit.selector, [to](const config::Source& source) {
                      return discard(source, *to, ::isatty(0) == 1 && ::isatty(2) == 1 ? &std::cin : nullptr,
                                     std::cout, std::cerr);
                    });
  command.footer(discard_footer);
  command.add_option("QUEUE", to->visit.queue, "A queue's name")->required()->type_name("");
  command.add_flag("--all", to->all, "Select every message");
  to->visit.count = 0;
  add_visit(command, to->visit);
  add_optional(command, "--save", to->save_dir, "DIR",
               "First save each message and its payload as new files in this folder");
  command.add_flag("--dry-run", to->dry_run, "Show what would be removed, and remove nothing");
  command.add_flag("--yes", to->yes, "Do not ask for confirmation");
  add_json(command, to->json);
}

void add_erase(Commands& commands) {
  const auto to = std::make_shared<EraseOptions>();
  CLI::App& command = commands.add_with_config(
      "erase", "Remove all payloads and failed messages of runs permanently (erase ID...)",
      [to](const config::Source& source) {
        to->has_terminal = ::isatty(0) == 1 && ::isatty(2) == 1;
        to->progress = terminal_for_progress();
        return erase_runs(source, *to, std::cin, std::cout, std::cerr);
      });
  command.footer(erase_footer);
  command.add_option("ID", to->ids, "An id of a run; - reads one id from each line of standard input")
      ->required()
      ->type_name("");
  command.add_flag("--all", to->all, "Erase every run that this id names");
  command.add_flag("--force", to->force,
                   "Erase a run even if it is still under way, and read a quorum queue as peek --force does");
  command.add_option("--vhost", to->vhost, "Use this virtual host instead of the configured one")
      ->type_name("NAME");
  command.add_flag("--dry-run", to->dry_run, "Show what would be erased, and erase nothing");
  command.add_flag("--yes", to->yes, "Do not ask for confirmation");
  add_json(command, to->json);
}

void add_runs(Commands& commands) {
  const auto to = std::make_shared<RunsOptions>();
  CLI::App& command =
      commands.add_with_config("runs", "List the runs of pipelines, or draw one as a timeline (runs [ID])",
                               [to](const config::Source& source) {
                                 to->is_terminal = ::isatty(1) == 1;
                                 to->progress = terminal_for_progress();
                                 return runs(source, *to, std::cout, std::cerr);
                               });
  command.footer(runs_footer);
  command.add_option("ID", to->run, "A run's id (header x-acemq-route-id), or a message or correlation id")
      ->type_name("");
  command.add_option("--pipeline", to->pipeline, "Only runs of this pipeline")->type_name("NAME");
  command.add_option("--since", to->since, "Only runs that had an event within this time, such as 1h")
      ->type_name("TIME");
  command.add_flag("--failed", to->failed,
                   "Only runs that are dead-lettered, parked, rejected, undone or being undone");
  command.add_flag("--ended", to->ended,
                   "Only runs that a worker has ended early, by acknowledging without publishing a result");
  command
      .add_option("--stuck", to->stuck,
                  "Only runs that have been stuck at a step for at least this time, such as 10m; a retry's "
                  "delay does not count")
      ->type_name("TIME");
  command.add_flag(
      "--follow", to->follow,
      "Keep printing runs as they change; with an ID, exit when that run is no longer in progress");
  add_optional(command, "--expect-failure", to->expected_failure, "STEP",
               "Exit with 0 only if the run fails permanently at this step")
      ->needs("--follow");
  command
      .add_flag("--expect-success", to->expects_success, "Exit with 0 only if the run finishes its last step")
      ->needs("--follow")
      ->excludes("--expect-failure");
  add_optional(command, "--timeout", to->timeout, "TIME",
               "How long to wait for the expected end (default: 2m)");
  add_limit(command, to->limit, "Show only the latest N runs (default: 100 on a terminal, else 10000)",
            1000000);
  command.add_option("--vhost", to->vhost, "Use this virtual host instead of the configured one")
      ->type_name("NAME");
  add_json(command, to->json, "Print JSON; with --follow, one object a line");
}

void add_replay(Commands& commands) {
  const auto to = std::make_shared<ReplayOptions>();
  CLI::App& command = add_selecting(
      commands, "replay",
      "Send parked or dead-lettered messages back to the queue where they failed (replay QUEUE)",
      to->selector, [to](const config::Source& source) {
        return replay(source, *to, std::cout, std::cerr, terminal_for_progress());
      });
  to->ask_status = [&commands] { return commands.ask_status(); };
  command.footer(replay_footer);
  command.add_option("QUEUE", to->queue, "A .parked, .dlq, .failed or other dead-letter queue")
      ->type_name("");
  add_optional(command, "--from", to->from, "DIR",
               "Send the messages that discard --save wrote into this folder");
  command
      .add_option("--to", to->to,
                  "Send the messages to this exchange and routing key instead; write /QUEUE for a queue")
      ->type_name("EXCHANGE/KEY");
  command
      .add_option("--step", to->step, "If QUEUE is PIPELINE.failed, start each undone run again at this step")
      ->excludes("--to")
      ->type_name("NAME");
  add_limit(command, to->limit, "Stop after N messages");
  add_optional(command, "--body", to->body, "FILE",
               "A new payload for the one selected message; - reads standard input");
  add_optional(command, "--payload", to->payload, "KEY",
               "With --step, start the one selected run with this earlier payload of its job")
      ->needs("--step")
      ->excludes("--body");
  command
      .add_flag("--keep-payload", to->keeps_payload,
                "With --step, keep each payload even if a step that runs again has changed it")
      ->needs("--step")
      ->excludes("--body")
      ->excludes("--payload");
  command.add_flag("--parked", to->parked, "Replay every .parked queue that bellhop knows, instead of QUEUE")
      ->excludes("QUEUE")
      ->excludes("--from")
      ->excludes("--to")
      ->excludes("--step")
      ->excludes("--body");
  command.add_option("--header", to->headers, "Set this header; may be repeated")
      ->allow_extra_args(false)
      ->type_name("NAME=VALUE");
  command.add_option("--rate", to->rate, "Send at most N messages per second")->type_name("N/s");
  command.add_flag("--dry-run", to->dry_run, "Show where each message would go, and send nothing");
  command.add_flag("--force", to->force,
                   "Read a quorum queue even if replay cannot protect its messages from the delivery limit "
                   "by copying them");
  command.add_flag(
      "--without-cc", to->without_cc,
      "Do not let the broker route by the headers CC and BCC; keep them as bellhop-cc and bellhop-bcc");
  command.add_option("--vhost", to->vhost, "Use this virtual host instead of the configured one")
      ->type_name("NAME");
  add_json(command, to->json);
}

}  // namespace

void add_inspect_commands(Commands& commands) {
  add_peek(commands);
  add_where(commands);
  add_replay(commands);
  add_discard(commands);
  add_erase(commands);
  add_runs(commands);
}

}  // namespace bellhop
