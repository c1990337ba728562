# sanitizer_test.py compiles this as a user would. The target gives the linters its flags.
static_library('sanitized', 'sanitized.cc', dependencies: holdfast_dep, build_by_default: false)
