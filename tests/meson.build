# Unit tests are not optimized, since it is the code under test that takes their time.
unoptimized = sanitized ? [] : ['optimization=0']
# Files of tests are compiled eight at once: they change one at a time, and repeat their local names.
in_eights = together.length() == 0 ? [] : ['unity=on', 'unity_size=8']
quickly = in_eights + unoptimized

subdir('sim')  # first, since it takes longest to build
subdir('unit')
subdir('store')
subdir('fuzz')
subdir('bench')
subdir('python')
subdir('cluster')
subdir('packages')
subdir('packaging')
subdir('tidy')
