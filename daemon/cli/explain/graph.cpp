#include "daemon/cli/explain/graph.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "config/queue_names.h"
#include "daemon/base/printable.h"
#include "daemon/cli/explain/step_table.h"
#include "daemon/cli/explain/way.h"
#include "proto/text.h"

namespace bellhop {

namespace {

// Mermaid reads a label as Markdown and HTML, so punctuation becomes an entity. Inside a word some is
// harmless, and keeps the source readable; but www.x would become a link.
std::string mermaid_text(std::string_view name) {
  const std::string text = printable_line(name);
  std::string out;
  for (size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    const bool is_inside = i != 0 && i + 1 < text.size();
    const bool joins = is_inside && is_alphanumeric(text[i - 1]) && is_alphanumeric(text[i + 1]) &&
                       (c == '.' || c == '-' || c == '_') && !lower_case(out).ends_with("www");
    const bool is_plain =
        is_alphanumeric(c) || (c & 0x80) != 0 || joins || c == ',' || (c == ' ' && is_inside);
    out += is_plain ? std::string(1, c) : fmt::format("#{};", static_cast<int>(c));
  }
  return out;
}

std::string mermaid_label(const std::vector<std::string>& lines) {
  return '"' + joined(lines, "<br>", mermaid_text) + '"';
}

std::string exchange_text(const std::string& exchange) {
  return exchange.empty() ? "default exchange" : "exchange " + exchange;
}

std::string key_text(const std::string& key) {
  return key.empty() ? "empty key" : "key " + key;
}

class Flowchart {
 public:
  explicit Flowchart(const config::Config& config) : routing_(borrowing_table(config)) {
    for (const config::Pipeline& pipeline : config.pipelines) add_pipeline(pipeline);
    for (const config::Route& route : config.routes) add_route(route);
    for (const config::QueueRule& rule : config.queues) add_rule(rule);
  }
  const std::string& text() const { return text_; }

 private:
  // Mermaid writes a shape as the brackets around the label.
  struct Shape {
    const char *open, *close;
  };
  static constexpr Shape box{"[", "]"}, pill{"([", "])"}, drum{"[(", ")]"}, hexagon{"{{", "}}"};

  // Ids are numbers, because a name could be a keyword.
  std::string node(Shape shape, const std::vector<std::string>& lines) {
    std::string id = "n" + std::to_string(++nodes_);
    text_ += "  " + id + shape.open + mermaid_label(lines) + shape.close + "\n";
    return id;
  }

  // One node for each queue, however many arrows lead there.
  const std::string& queue(const std::string& name) {
    std::string& id = queues_[name];
    if (id.empty()) id = node(drum, {name});
    return id;
  }

  void arrow(const std::string& from, const char* kind, const std::string& to,
             const std::string& label = "") {
    text_ += "  " + from + " " + kind + (label.empty() ? "" : "|" + mermaid_label({label}) + "|") + " " + to +
             "\n";
  }

  void add_pipeline(const config::Pipeline& pipeline) {
    text_ += fmt::format("  subgraph p{} [{}]\n", nodes_, mermaid_label({"pipeline " + pipeline.name}));
    const std::vector<StepRow> rows = all_step_rows(pipeline, routing_);
    for (const StepRow& row : rows) {
      const config::QueuePlan& plan = row.plan;
      std::vector<std::string> lines{plan.step + (pipeline.is_retired(plan.step) ? ", retired" : "")};
      if (plan.is_existing_queue) lines.push_back("on " + plan.queue);
      if (!plan.retry_ms.empty()) lines.push_back("retry " + delays_text(plan.retry_ms));
      queues_[plan.queue] = node(box, lines);
    }
    const auto step = [&](const std::string& name) { return queue(pipeline.queue_of(name)); };
    const std::string end = node(pill, {pipeline.answers ? "reply" : "done"});
    for (auto row = rows.begin(); row != rows.end(); ++row) {
      const auto follows = [&](const StepRow& each) {
        return each.plan.is_undo_step == row->plan.is_undo_step && !pipeline.is_retired(each.plan.step);
      };
      const auto next = std::find_if(row + 1, rows.end(), follows);
      const std::string to = next != rows.end()       ? step(next->plan.step)
                             : row->plan.is_undo_step ? queue(config::failed_queue_of(pipeline.name))
                                                      : end;
      arrow(step(row->plan.step), "==>", to, config::show_advance(row->plan.advance));
      const std::string after_failure = !row->undoes.empty()
                                            ? step(row->undoes.front() + std::string(config::undo_suffix))
                                        : row->ends_in.empty() ? node(hexagon, {ending_text(*row)})
                                                               : queue(row->ends_in);
      arrow(step(row->plan.step), "-.->", after_failure, "fails");
    }
    text_ += "  end\n";
  }

  void add_route(const config::Route& route) {
    std::vector<std::string> lines{"route " + route.name};
    if (route.match_exchange) lines.push_back(exchange_text(*route.match_exchange));
    if (route.match_routing_key) lines.push_back(key_text(*route.match_routing_key));
    for (const auto& [name, text] : route.shown_headers) lines.push_back(name + " is " + text);
    std::string from = node(pill, lines);
    if (const config::Pipeline* pipeline = routing_.pipeline(route.slip_pipeline))
      return arrow(from, "==>", queue(pipeline->queue_of(pipeline->active_steps(route.slip_skip).front())),
                   route.slip_skip.empty() ? "" : "skips " + joined(route.slip_skip, ", "));
    if (!route.slip_pipeline.empty())
      return arrow(from, "==>", node(box, {"pipeline " + route.slip_pipeline}));
    for (const config::ItineraryStop& stop : route.slip_itinerary) {
      const std::string to =
          node(hexagon, {stop.name, exchange_text(stop.exchange), key_text(stop.routing_key)});
      arrow(std::exchange(from, to), "==>", to);
    }
    if (!route.slip_itinerary.empty()) return;
    arrow(from, "==>",
          node(hexagon, {route.to_exchange ? exchange_text(*route.to_exchange) : "same exchange",
                         route.to_routing_key ? key_text(*route.to_routing_key) : "same key"}));
  }

  void add_rule(const config::QueueRule& rule) {
    if (!rule.options.retry_ms || rule.options.retry_ms->empty()) return;
    const std::string from =
        node(box, {"queues " + rule.match, "retry " + delays_text(*rule.options.retry_ms)});
    arrow(from, "-.->", queue(config::dead_letter_queue_of(rule.match)), "fails");
  }

  const config::RoutingTable routing_;
  std::string text_ = "flowchart LR\n";
  size_t nodes_ = 0;
  std::map<std::string, std::string> queues_;  // their nodes
};

}  // namespace

std::string mermaid_graph(const config::Config& config) {
  return Flowchart(config).text();
}

}  // namespace bellhop
