// Between two steps of a pipeline that undoes or answers, a run's `expiration` travels in bellhop-expiration
// and counts from bellhop-sent-at. The broker would drop the run, and nobody would undo it or tell its caller
// (docs/wire-format.md, "Hop"). Pure.
#pragma once

#include <optional>

#include "config/config.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/known_fields.h"

namespace bellhop {

inline bool carries_expiration(const config::Pipeline* pipeline) {
  return pipeline != nullptr && (pipeline->has_undo() || pipeline->answers);
}

// Moves the property into its header, if there is one.
void carry_expiration(HeaderRewrite& message);
// The header of a delivery to a step, with its property back. Nothing: it carries none. Sets `is_late` if the
// time has run out.
std::optional<Buffer> with_carried_expiration(const ParsedHeader& header, int64_t now_ms, bool& is_late);

}  // namespace bellhop
