// Builds a page of metrics out of plain numbers, with prometheus-cpp's types and text format.
#pragma once

#include <prometheus/metric_family.h>

#include <initializer_list>
#include <string>
#include <vector>

#include "lockcore/base/histogram.h"

namespace holdfast::daemon {

// How a histogram is shown: in units of 1 / per_unit, with buckets that end at 2^first to 2^last of
// what was counted. What is smaller is in the first one.
struct Buckets {
  double per_unit;
  size_t first, last;
};
constexpr Buckets kSecondsOfUs{1e6, 6, 24};  // 64 µs to 17 s

class MetricPage {
 public:
  using Label = prometheus::ClientMetric::Label;
  using Labels = std::vector<Label>;

  // Each begins a family, whose name gets the prefix `holdfast_` unless it is one of the process_
  // ones. Without a value it has none yet: add() gives it some.
  MetricPage& gauge(const char* name, const char* help);
  MetricPage& counter(const char* name, const char* help);
  MetricPage& histogram(const char* name, const char* help);
  void gauge(const char* name, const char* help, double value) { gauge(name, help).add({}, value); }
  void counter(const char* name, const char* help, double value) {
    counter(name, help).add({}, value);
  }

  // Another member of the family that was begun last.
  MetricPage& add(Labels labels, double value);
  MetricPage& add(Labels labels, const base::Histogram& values, const Buckets& buckets);

  std::string text() const;

 private:
  MetricPage& begin(prometheus::MetricType type, const char* name, const char* help);

  std::vector<prometheus::MetricFamily> families_;
};

}  // namespace holdfast::daemon
