// `bellhop check --graph` draws routes, pipelines, undos and dead letters. Pure.
#pragma once

#include <string>

#include "config/config.h"

namespace bellhop {

// A Mermaid flowchart. No name can become markup or syntax in it.
std::string mermaid_graph(const config::Config& config);

}  // namespace bellhop
