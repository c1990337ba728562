# What nodes tell, as the plain structs of holdfast.h. The library and the daemon each compile these
# files together with others that include the same headers.
infos_sources = files('infos.cc', 'why_text.cc')
