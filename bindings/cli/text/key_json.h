// See json.h.
#pragma once

#include "bindings/cli/text/json.h"
