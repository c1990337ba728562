lockctl_sources += files(
  'acquisition.cc',
  'outage_notice.cc',
  'outer_run.cc',
  'stand_in.cc',
  'wait_estimate.cc',
  'wait_for_lock.cc',
  'wait_notice.cc',
)
