// AMQP topic patterns as RabbitMQ reads them: words split at ".", `*` stands for exactly one word, `#` for
// none or more. The empty text has no words; "a." has two, the second empty.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace bellhop::config {

// A key's words from the front, without splitting it beforehand.
class KeyWords {
 public:
  explicit KeyWords(std::string_view text) : rest_(text), more_(!text.empty()) {}
  bool more() const { return more_; }
  std::string_view front() const { return rest_.substr(0, rest_.find('.')); }
  void drop_front() {
    const size_t dot = rest_.find('.');
    more_ = dot != std::string_view::npos;
    rest_.remove_prefix(more_ ? dot + 1 : rest_.size());
  }

 private:
  std::string_view rest_;
  bool more_;
};

std::vector<std::string> topic_words(std::string_view pattern);
bool has_wildcard(const std::vector<std::string>& pattern_words);

// Allocates nothing. At most (words of the pattern) x (words of the key) comparisons, whatever the pattern.
bool topic_matches(const std::vector<std::string>& pattern_words, std::string_view routing_key);

}  // namespace bellhop::config
