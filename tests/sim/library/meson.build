library_programs = files(
  'library_claims.cc',
  'library_client.cc',
  'library_holds.cc',
  'library_locks.cc',
  'library_process.cc',
)
