// What `lockctl torture` found out.
#pragma once

#include "bindings/cli/text/results.h"
