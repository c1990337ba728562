# Unit tests are not optimized, since it is the code under test that takes their time.
unoptimized = sanitized ? [] : ['optimization=0']
quickly = together + unoptimized

subdir('unit')
subdir('store')
subdir('sim')
subdir('fuzz')
subdir('bench')
subdir('cluster')
subdir('python')
subdir('packaging')
subdir('tidy')
