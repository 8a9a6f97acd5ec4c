// bellhop's command line: which commands there are, and their options. cli/parser, cli/inspect and cli/shell
// add theirs. Exit codes: 0 ok, 1 failure, 2 usage or configuration.
#include <CLI/CLI.hpp>
#include <iostream>
#include <memory>

#include "daemon/cli/admin_commands.h"
#include "daemon/cli/commit.h"
#include "daemon/cli/doctor/doctor.h"
#include "daemon/cli/fleet/fleet.h"
#include "daemon/cli/init.h"
#include "daemon/cli/inspect/inspect_commands.h"
#include "daemon/cli/keygen.h"
#include "daemon/cli/parser/check_commands.h"
#include "daemon/cli/parser/commands.h"
#include "daemon/cli/pipelines.h"
#include "daemon/cli/run.h"
#include "daemon/cli/shell/shell_commands.h"
#include "daemon/cli/spool/spool_command.h"
#include "daemon/cli/stores.h"
#include "daemon/cli/sweep.h"
#include "daemon/cli/tap.h"
#include "daemon/cli/version.h"
#include "daemon/os/standard_descriptors.h"

namespace bellhop {

namespace {

void add_run(Commands& commands) {
  const auto file = std::make_shared<std::string>();
  CLI::App& command = commands.add(
      "run", "Run the sidecar in the foreground until SIGTERM (run FILE | --broker URL --store DIR)",
      [&commands, file](Location location) {
        const Settings& settings = location.settings;
        if (file->contains("://"))
          return commands.wrong_usage("run takes a file's path; for a broker's URL, write --broker URL");
        if (!file->empty()) {
          if (!location.config.empty() || !settings.broker.flag.empty() || !settings.store.flag.empty())
            return commands.wrong_usage("FILE excludes --config, --broker and --store");
          location.config = *file;
        }
        return commands.with_config(find_config(location), "--config", run);
      });
  command.add_option("FILE", *file, "The YAML configuration, as with --config")->type_name("");
  commands.add_settings(command, true);
  command.footer(
      "With --broker or --store, bellhop needs no configuration file. It then creates the folders that it\n"
      "needs, and prints how clients can connect. If the broker's URL has a user and a password, every\n"
      "client acts as that user, over AMQP or HTTP. To set other keys of the store, add them to its URL,\n"
      "as in s3://bucket?region=eu-west-1 or file:///claims?retention=7d.");
}

void add_init(Commands& commands) {
  const auto file = std::make_shared<std::string>();
  CLI::App& command = commands.add(
      "init", "Write a short first configuration, and create its folders (init FILE)",
      [file](const Location& location) {
        if (file->empty()) *file = location.config;
        if (file->empty()) *file = variable_value("BELLHOP_CONFIG");
        return init(file->empty() ? "bellhop.yaml" : *file, location.settings, std::cout, std::cerr);
      });
  command
      .add_option(
          "FILE", *file,
          "The file to write, or - to print the configuration (default: BELLHOP_CONFIG, else ./bellhop.yaml)")
      ->type_name("");
  commands.add_settings(command, true);
  commands.add_json_lines(command);
  command.footer(
      "The new configuration puts the store and the socket next to FILE. If FILE is in /etc, the store\n"
      "goes into /var/lib/bellhop and the socket into /run/bellhop instead. If root writes a file in /etc\n"
      "and the user `bellhop` exists, the new folders belong to that user, and that user's group may read\n"
      "FILE. init never overwrites a file.\n\n"
      "To set other keys of the store, add them to its URL. For an S3 server such as MinIO, write\n"
      "--store 's3://bucket/prefix?endpoint=http://HOST:9000', and set AWS_ACCESS_KEY_ID and\n"
      "AWS_SECRET_ACCESS_KEY where bellhop runs.");
}

void add_doctor(Commands& commands) {
  const auto json = std::make_shared<bool>(false);
  CLI::App& command = commands.add_with_config(
      "doctor",
      "Test the broker, the permissions, the stores, the sockets and the spool, and say what to fix",
      [json](const config::Source& source) { return doctor(source, *json, std::cout); });
  commands.add_settings(command, false);
  add_json(command, *json, "Print one JSON object per line");
  command.footer(
      "Run doctor as the user that bellhop runs as. doctor writes test objects to each store, reads them\n"
      "and removes them. It changes nothing at the broker, but its permission tests appear as channel\n"
      "errors in RabbitMQ's log.\n"
      "\n"
      "Exit codes: 0 no test failed, 1 a test failed, 2 wrong usage or configuration.");
}

void add_pipelines(Commands& commands) {
  const auto to = std::make_shared<PipelinesOptions>();
  CLI::App& command =
      commands.add("pipelines", "Show how many messages wait at each step, and where a pipeline is stuck",
                   [&commands, to](const Location& location) {
                     return commands.with_config(
                         find_config_or_ask(location), "--config", [&](const config::Source& source) {
                           if (const auto socket = find_admin_socket(location, health_ms_max))
                             to->admin_socket = socket.value();
                           return show_pipelines(source, *to, std::cout, std::cerr);
                         });
                   });
  command.add_option("PIPELINE", to->pipeline, "Show only this pipeline")->type_name("");
  command.add_option("--vhost", to->vhost, "Use this virtual host instead of the configured one")
      ->type_name("NAME");
  command.add_flag("--watch", to->watch, "Refresh the output every five seconds");
  add_json(command, to->json);
  command.footer(
      "The counts come from the broker, so they cover all services, even without `track: true`. The\n"
      "column `waiting` does not include the messages that workers have received but not yet\n"
      "acknowledged. The column `retrying` counts the messages that are waiting for a retry. The broker\n"
      "counts no polling HTTP client as a consumer, so a step is reported to have no worker only if its\n"
      "queue does not shrink within 2 s. If the bellhop of this configuration is running, the output also\n"
      "shows the age of the oldest delivery that its workers have not yet acknowledged, nacked or\n"
      "rejected.");
}

void add_fleet(Commands& commands) {
  const auto to = std::make_shared<FleetOptions>();
  CLI::App& command = commands.add(
      "fleet", "List a broker's sidecars, or say which consumers can read claims (fleet --management URL)",
      [&commands, to](const Location& location) {
        if (to->management.empty()) to->management = variable_value("BELLHOP_MANAGEMENT");
        if (to->management.empty())
          return commands.wrong_usage("fleet needs --management URL, or BELLHOP_MANAGEMENT");
        if (!to->exchanges.empty() && !to->queues.empty())
          return commands.wrong_usage("--exchange excludes --queue");
        if (to->key && to->exchanges.empty()) return commands.wrong_usage("--key needs --exchange");
        if (!to->trusted.empty() && !to->judges())
          return commands.wrong_usage("--trust needs --exchange or --queue");
        if (!to->trusted_patterns.empty() && !to->judges())
          return commands.wrong_usage("--trust-matching needs --exchange or --queue");
        const auto found = find_config_or_ask(location);
        if (found && !found.value() && !to->judges()) return show_fleet(nullptr, *to, std::cout, std::cerr);
        return commands.with_config(found, "--config", [to](const config::Source& source) {
          return show_fleet(&source, *to, std::cout, std::cerr);
        });
      });
  command
      .add_option("--management", to->management,
                  "RabbitMQ's management API, such as https://rabbitmq:15671 (or set BELLHOP_MANAGEMENT)")
      ->type_name("URL");
  command.add_option("--vhost", to->vhost, "Use this virtual host instead of the configured one")
      ->type_name("NAME");
  const auto add_repeatable = [&command](const char* name, std::vector<std::string>& values, const char* type,
                                         const char* help) {
    command.add_option(name, values, help)->type_name(type)->allow_extra_args(false);
  };
  add_repeatable("--exchange", to->exchanges, "EXCHANGE",
                 "Check the consumers of each queue that a publish to this exchange can reach");
  add_optional(command, "--key,--routing-key", to->key, "KEY",
               "With --exchange: consider only this routing key");
  add_repeatable("--queue", to->queues, "QUEUE", "Check the consumers of this queue");
  add_repeatable("--trust", to->trusted, "QUEUE", "Assume that this queue's consumers can read claims");
  add_repeatable("--trust-matching", to->trusted_patterns, "REGEX",
                 "Like --trust, for each queue whose name matches, as with grep -E");
  add_json(command, to->json);
  command.footer(
      "A claim is the short body that stands for a stored payload. To learn who can read a publisher's\n"
      "claims, run fleet with that publisher's configuration. fleet changes nothing. It logs in as the\n"
      "user in the --management URL, or else as the configuration's broker user. The user needs the tag\n"
      "`monitoring`. You can repeat --exchange, --queue, --trust and --trust-matching.\n"
      "\n"
      "Exit codes: 0 the consumers of every checked queue can read claims, 1 some queue may have a\n"
      "consumer that cannot read claims, or a binding is missing, or the management API cannot be\n"
      "queried, 2 wrong usage or configuration.");
}

void add_stores(Commands& commands) {
  const auto store = std::make_shared<std::string>();
  const auto as_json = std::make_shared<bool>(false);
  CLI::App& command = commands.add_with_config(
      "stores", "Show each store's contents, retention and free space (stores [STORE])",
      [store, as_json](const config::Source& source) {
        return show_stores(source, *store, *as_json, std::cout, std::cerr);
      });
  command.add_option("STORE", *store, "Show only this store")->type_name("");
  add_json(command, *as_json, "Print one JSON object for each store");
}

void add_sweep(Commands& commands) {
  const auto store = std::make_shared<std::string>();
  const auto to = std::make_shared<SweepOptions>();
  CLI::App& command = commands.add_with_config(
      "sweep", "Remove expired payloads and unfinished uploads from a store (sweep STORE)",
      [store, to](const config::Source& source) { return sweep(source, *store, *to, std::cout, std::cerr); });
  command.add_option("STORE", *store, "A store's name in the configuration")->required()->type_name("");
  command
      .add_option("--older-than", to->older_than,
                  "Remove only what is older than this (default: the store's retention, or 24h for a "
                  "bucket's unfinished uploads)")
      ->type_name("TIME");
  command.add_flag("--payloads", to->payloads, "In a bucket, also remove expired payloads");
  command.add_flag("--include-failed", to->includes_failed,
                   "In a directory, also remove the old payloads of failed messages");
  command.add_flag("--dry-run", to->dry_run, "Show what would be removed, and remove nothing");
  command.add_flag("--yes", to->yes, "Do not ask if --older-than is below the retention");
  commands.add_json_lines(command);
}

void add_keygen(Commands& commands) {
  const auto file = std::make_shared<std::string>();
  CLI::App& command = commands.add("keygen", "Generate a key pair for a store's encryption (keygen FILE)",
                                   [file](const Location&) { return keygen(*file, std::cout, std::cerr); });
  command.add_option("FILE", *file, "A new file for the secret key (default: standard output)")
      ->type_name("");
  commands.add_json_lines(command);
  command.footer(
      "Put the secret key into the store's encrypt.identities, and the public key into its\n"
      "encrypt.recipients. The tool age can also use the secret key, with `age -d -i`. keygen prints the\n"
      "public key to standard output, or to standard error if you give no FILE.");
}

void add_spool(Commands& commands) {
  const auto to = std::make_shared<SpoolOptions>();
  CLI::App& command = commands.add_with_config(
      "spool", "Inspect and manage the messages that wait on disk for the broker (spool ACTION)",
      [to](const config::Source& source) { return spool_command(source, *to, std::cout, std::cerr); });
  command.add_option("ACTION", to->action, "list, show, retry, drop or export")->required()->type_name("");
  command.add_option("ID", to->id, "Only the message with this number")
      ->type_name("")
      ->each([to](const std::string&) { to->is_id_given = true; });
  command.add_option("--vhost", to->vhost, "Only messages of this virtual host")->type_name("NAME");
  command.add_flag("--waiting", to->waiting, "Only messages that are waiting to be sent");
  command.add_flag("--set-aside", to->set_aside,
                   "Only messages that were set aside, because they expired, were refused or are damaged");
  command.add_option("--to", to->to, "With export: the folder to write to")->type_name("DIR");
  command
      .add_option("--save", to->save,
                  "With show: also write the message and its whole payload into this folder")
      ->type_name("DIR");
  add_limit(command, to->limit, "With list and export: stop after N messages");
  add_json(command, to->json, "Print one JSON object per line");
  command.footer(
      "list prints a line for each message, which says whether it waits for an upload.\n"
      "show prints one message with the start of its payload.\n"
      "retry moves set-aside messages back to the end of the spool, so that they are sent again.\n"
      "drop removes messages permanently.\n"
      "export writes each message and its whole payload into files, and removes nothing.\n"
      "\n"
      "If bellhop is running, the command asks it to do the work. Otherwise the command opens the spool\n"
      "itself.\n"
      "\n"
      "Exit codes: 0 done, 1 not done, or done only in part, 2 wrong usage or configuration.");
}

// The commands that ask the bellhop that runs.
void add_admin_commands(Commands& commands) {
  struct Arguments {
    TapOptions tap;
    bool json = false, watch = false, ready = false;
    std::string level;
  };
  const auto to = std::make_shared<Arguments>();

  CLI::App& status =
      commands.add_admin("status", "Show the running bellhop's problems, and then its counters",
                         [to](const AdminClient& client) {
                           return show_status(client, to->json, to->watch, std::cout, std::cerr);
                         });
  add_json(status, to->json, "Print the JSON of the admin endpoint /status?verbose");
  status.add_flag("--watch", to->watch, "Refresh the output every two seconds");

  CLI::App& health = commands.add_admin(
      "health", "Check within a second whether the running bellhop is alive",
      [to](const AdminClient& client) { return show_health(client, to->ready, std::cout, std::cerr); },
      health_ms_max);
  health.add_flag(
      "--ready", to->ready,
      "Also check that bellhop can accept a publish now: the broker is reachable and the stores work");
  commands.add_json_lines(health);

  CLI::App& reloading = commands.add_admin(
      "reload", "Make the running bellhop read its configuration again, and wait for the result",
      [to](const AdminClient& client) { return reload(client, to->json, std::cout, std::cerr); });
  add_json(reloading, to->json, "Print the result as JSON");

  CLI::App& tapping = commands.add_admin(
      "tap", "Print a line for each message that goes through the running bellhop",
      [to](const AdminClient& client) { return tap(client, to->tap, std::cout, std::cerr); });
  tapping
      .add_option("--route", to->tap.route,
                  "Show only the publishes that match this route of the configuration")
      ->type_name("ROUTE");
  add_limit(tapping, to->tap.lines_max, "Stop after N messages");
  add_json(tapping, to->tap.as_json, "Print each message as a JSON object");

  commands.add_json_lines(commands.add_admin(
      "drain", "Stop the running bellhop gracefully, as SIGTERM does",
      [](const AdminClient& client) { return begin_drain(client, std::cout, std::cerr); }));

  CLI::App& log_level = commands.add_admin(
      "log-level", "Change the running bellhop's log level, until that bellhop exits",
      [to](const AdminClient& client) { return change_log_level(client, to->level, std::cout, std::cerr); });
  log_level.add_option("LEVEL", to->level, "trace, debug, info, warn or error")->required()->type_name("");
  commands.add_json_lines(log_level);
}

void add_version(Commands& commands) {
  commands.add_json_lines(commands.add(
      "version", "Print the version, the commit, the compiler and the libraries", [](const Location&) {
        std::cout << version_text(commit()) << '\n';
        return 0;
      }));
}

}  // namespace

}  // namespace bellhop

int main(int argc, char** argv) {
  if (!bellhop::open_standard_descriptors()) return 1;
  bellhop::Commands commands([] { return bellhop::version_text(bellhop::commit()); });
  bellhop::add_run(commands);
  bellhop::add_init(commands);
  bellhop::add_check(commands);
  bellhop::add_explain(commands);
  bellhop::add_topology(commands);
  bellhop::add_doctor(commands);
  bellhop::add_stores(commands);
  bellhop::add_sweep(commands);
  bellhop::add_keygen(commands);
  bellhop::add_inspect_commands(commands);
  bellhop::add_pipelines(commands);
  bellhop::add_fleet(commands);
  bellhop::add_spool(commands);
  bellhop::add_admin_commands(commands);
  bellhop::add_shell_commands(commands);
  bellhop::add_version(commands);
  return commands.run({argv + std::min(argc, 1), argv + argc});
}
