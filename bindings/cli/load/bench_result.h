// What `lockctl bench` found out.
#pragma once

#include "bindings/cli/text/results.h"
