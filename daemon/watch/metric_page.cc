#include "daemon/watch/metric_page.h"

#include <prometheus/text_serializer.h>

#include <cmath>
#include <string_view>
#include <utility>

namespace holdfast::daemon {

using prometheus::ClientMetric;
using prometheus::MetricType;

MetricPage& MetricPage::begin(MetricType type, const char* name, const char* help) {
  const bool is_ours = !std::string_view(name).starts_with("process_");
  families_.push_back({(is_ours ? "holdfast_" : "") + std::string(name), help, type, {}});
  return *this;
}

MetricPage& MetricPage::gauge(const char* name, const char* help) {
  return begin(MetricType::Gauge, name, help);
}
MetricPage& MetricPage::counter(const char* name, const char* help) {
  return begin(MetricType::Counter, name, help);
}
MetricPage& MetricPage::histogram(const char* name, const char* help) {
  return begin(MetricType::Histogram, name, help);
}

MetricPage& MetricPage::add(Labels labels, double value) {
  ClientMetric& metric = families_.back().metric.emplace_back();
  metric.label = std::move(labels);
  metric.gauge.value = metric.counter.value = value;  // the family's type says which one counts
  return *this;
}

MetricPage& MetricPage::add(Labels labels, const base::Histogram& values, const Buckets& buckets) {
  ClientMetric& metric = families_.back().metric.emplace_back();
  metric.label = std::move(labels);
  uint64_t count = 0;
  for (size_t i = 0; i <= buckets.last; ++i) {
    count += values.count(i);
    if (i < buckets.first) continue;
    const double end = std::ldexp(1, static_cast<int>(i)) / buckets.per_unit;
    metric.histogram.bucket.push_back({count, end});
  }
  metric.histogram.sample_count = values.total();
  metric.histogram.sample_sum = static_cast<double>(values.sum()) / buckets.per_unit;
  return *this;
}

std::string MetricPage::text() const {
  return prometheus::TextSerializer().Serialize(families_);
}

}  // namespace holdfast::daemon
