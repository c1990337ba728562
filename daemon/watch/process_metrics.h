// The process_ metrics that every exporter has, under their usual names.
#pragma once

#include "daemon/watch/metric_page.h"

namespace holdfast::daemon {

void add_process(MetricPage& page);

}  // namespace holdfast::daemon
