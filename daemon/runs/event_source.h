// EventSource: the events of the stream bellhop.runs, for one query. It logs in, splits messages into lines,
// counts what is unreadable, and reports its progress. For a thread that may wait.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "config/config.h"
#include "daemon/runs/stream_reader.h"
#include "proto/run_event.h"

namespace bellhop {

struct ReadProgress {
  uint64_t events = 0;  // read so far
  double done = 0;      // of this pass over the stream, from 0 to 1
};

struct RunSource {
  const config::Broker& broker;
  std::string vhost = {};  // empty: the one that the configuration leads to
  // Called up to ten times a second, also while nothing comes. False ends the query with an error.
  std::function<bool(const ReadProgress&)> progress = {};
  std::function<decltype(open_stream_link)> open_link = open_stream_link;
  // Events do not name the queue in which a run waits. It is P.step, unless these say otherwise.
  std::span<const config::Pipeline> pipelines = {};
};

// What a query met beside its runs.
struct StreamNotes {
  bool exists = false;
  uint64_t events = 0, unreadable = 0;
  uint64_t dropped = 0;       // as sidecars have said: histories may have gaps
  int64_t dropped_at_ms = 0;  // the latest of these notices
  std::string vhost;
};

class EventSource {
 public:
  using Wants = std::function<bool(std::string_view run)>;
  using Each = std::function<void(proto::RunEvent)>;
  using Skim = std::function<void(std::string_view run)>;

  // `source` must outlive it.
  explicit EventSource(const RunSource& source) : source_(source) {}
  ~EventSource();
  EventSource(const EventSource&) = delete;
  EventSource& operator=(const EventSource&) = delete;

  // Logs in, unless the connection is sound, and finds the stream's end. It comes before any read.
  Result<void> find_end();
  // The events that were there at find_end(), from a time by the broker's clock or from the first. Only the
  // lines of runs that it `wants` are parsed.
  Result<void> read(std::optional<int64_t> since_ms, const Wants& wants, const Each& each);
  // Lines of runs are parsed only if they have this text.
  void skip_lines_without(std::string_view text) { needle_ = text; }
  // From the `each` of read(), once: before the messages after this one are read, `skim` gets the run of each
  // of their events. That parses next to nothing.
  void skim_rest(Skim skim);
  // Of the message whose events are being given or skimmed.
  uint64_t offset() const { return next_offset_ - 1; }
  // After a read() from the first event: the broker has dropped earlier ones.
  bool is_truncated() const { return first_offset_.value_or(0) != 0; }
  // Those in front of what read() has read.
  Result<void> read_earlier(const Wants& wants, const Each& each);
  // Those that came after open(), until `goes_on`, which is called ten times a second, returns false. Waits
  // for a stream that is missing, and about a minute for a broker that is away.
  Result<void> follow(const Wants& wants, const Each& each, const std::function<bool()>& goes_on);

  // Of the latest read() and what followed it.
  const StreamNotes& notes() const { return notes_; }
  std::span<const config::Pipeline> pipelines() const { return source_.pipelines; }
  StreamLink& link() { return *link_; }

 private:
  Result<void> read_range(StreamStart start, uint64_t last_offset, const Wants& wants, const Each& each);
  void take_lines(std::string_view body, const Wants& wants, const Each& each);
  void skim_lines(std::string_view body);
  bool goes_on();

  const RunSource& source_;
  std::unique_ptr<StreamLink> link_;
  std::optional<StreamReader> reader_;
  StreamEnd end_;
  std::optional<uint64_t> first_offset_;  // of the latest read()
  uint64_t next_offset_ = 0;
  std::string needle_;
  Skim skim_;
  uint64_t skims_from_ = 0;
  StreamNotes notes_;
  ReadProgress progress_;
  std::chrono::steady_clock::time_point asked_at_;
  std::function<bool()> follows_;
  bool is_stopped_ = false, is_sound_ = false;
};

}  // namespace bellhop
