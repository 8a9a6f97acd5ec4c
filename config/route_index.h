// Narrows a group of routes down to those that a publish may match, so that RoutingTable compares only those.
//
// A *term* is the hash of one thing that a route requires: a literal word of its pattern, or a header's name
// and value. A route's sorted terms are a path in a tree, and the route is listed at the path's end. A lookup
// follows the paths that consist of the publish's own terms. Equal hashes only add a comparison.
#pragma once

#include <array>
#include <span>
#include <string_view>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "config/config.h"
#include "proto/bytes.h"

namespace bellhop::config {

class RouteIndex {
 public:
  // The routes must be added in the order of their numbers.
  void add(const Route& route, size_t number);

  // Calls `visit` with ascending lists of route numbers, which together hold every route that matches. The
  // lists themselves come in any order. Allocates nothing, and may run on several threads at once.
  template <typename Visit>
  void visit_candidates(std::string_view routing_key, Bytes header_fields, const Visit& visit) const {
    if (routes_.size() <= unindexed_max) return visit(routes_);
    Terms terms;
    const size_t count = collect_terms(routing_key, header_fields, terms);
    if (count == terms.size()) return visit(routes_);  // some terms may be missing
    walk(nodes_.front(), std::span(terms).first(count), visit);
  }

 private:
  static constexpr size_t unindexed_max = 4;  // comparing so few routes is cheaper than hashing
  using Terms = std::array<size_t, 32>;
  struct Node {
    std::vector<size_t> routes;
    std::unordered_map<size_t, size_t> children;  // from a term to an index of nodes_
  };

  // Writes those terms of a publish that some route has, sorted and each once, and returns their count.
  size_t collect_terms(std::string_view routing_key, Bytes header_fields, Terms& terms) const;

  template <typename Visit>
  void walk(const Node& node, std::span<const size_t> terms, const Visit& visit) const {
    visit(node.routes);
    for (size_t i = 0; i < terms.size(); ++i) {
      const auto child = node.children.find(terms[i]);
      if (child != node.children.end()) walk(nodes_[child->second], terms.subspan(i + 1), visit);
    }
  }

  std::vector<size_t> routes_;
  std::vector<Node> nodes_{Node{}};  // the root is first
  std::unordered_set<size_t> word_terms_, header_terms_, header_name_hashes_;
};

}  // namespace bellhop::config
