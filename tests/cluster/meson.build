# Black-box tests: real processes on loopback, or in network namespaces. cell.py starts them.
contender = executable('contender', 'contender.cc', 'guarded_client.cc', 'history_file.cc',
  dependencies: [holdfast_dep, cli11_dep, threads_dep], include_directories: root_inc,
  implicit_include_directories: false, override_options: unoptimized)

older_holdfastd = executable('older_holdfastd', 'older_holdfastd.cc', dependencies: daemon_dep,
  include_directories: root_inc, implicit_include_directories: false,
  override_options: unoptimized)

skewed_clock = shared_library('skewed_clock', 'skewed_clock.cc')
slow_disk = shared_library('slow_disk', 'slow_disk.cc')

cluster_programs = [contender, fill_leases, holdfastd, lockctl, older_holdfastd, skewed_clock,
  slow_disk]
cluster_tests = [
  # name, file, seconds
  ['daemon, configuration', 'daemon_config_test.py', 60],
  ['daemon, founding and lost disks', 'daemon_founding_test.py', 180],
  ['daemon, first start without configuration', 'first_start_test.py', 300],
  ['daemon, sockets, signals, nonsense', 'daemon_service_test.py', 120],
  ['daemon, names and addresses', 'names_test.py', 300],
  ['data of earlier releases', 'old_data_test.py', 120],
  ['what the tests believe of a cell', 'cell_test.py', 60],
  ['what the tests take for a stall', 'stalls_test.py', 60],
  ['faults, what a killed run leaves behind', 'guardian_test.py', 120],
  ['faults, the checker of histories', 'history_test.py', 60],
  ['faults, the search for an order', 'linearizable_test.py', 60],
  ['the manual, its procedures', 'procedures_test.py', 300],
  ['the tutorial', 'tutorial_test.py', 120],
  ['the pages of four jobs', 'jobs_test.py', 180],
  ['the page of a migration, on PostgreSQL', 'migration_postgres_test.py', 120],
  ['the guide to the API', 'api_guide_test.py', 180],
  ['messages, their advice', 'advice_test.py', 300],
  ['TLS and names', 'tls_test.py', 600],
  ['rules of access', 'access_test.py', 600],
  ['holding at least and at most, capacities', 'hold_limits_test.py', 180],
  ['finding the cell, and reaching it through one node', 'one_node_test.py', 300],
  ['rolling upgrade', 'upgrade_test.py', 300],
  ['metrics and health', 'metrics_test.py', 180],
  ['reads on followers and learners', 'reads_test.py', 120],
  ['comparing nodes, damage', 'check_test.py', 180],
  ['backups and lost majorities', 'backup_test.py', 300],
  ['HTTP, sessions', 'http_sessions_test.py', 300],
  ['HTTP, bad input', 'http_input_test.py', 300],
  ['HTTP, failover', 'http_failover_test.py', 300],
  ['HTTP, names and rules', 'http_access_test.py', 300],
  ['lockctl, JSON', 'json_test.py', 120],
  ['lockctl, in scripts', 'lockctl_scripts_test.py', 300],
  ['lockctl, signals', 'lockctl_signals_test.py', 300],
  ['lockctl, numbers of permits', 'lockctl_numbers_test.py', 300],
  ['backups through links, pipes and directories', 'backup_paths_test.py', 300],
  ['daemon, where its data is', 'data_home_test.py', 300],
  ['daemon, named events in its log', 'log_events_test.py', 120],
  ['a client stays in its cell', 'own_cell_test.py', 180],
  ['the short way, with lost answers', 'short_way_test.py', 120],
  ['rules of access, bans', 'access_bans_test.py', 300],
  ['rules of access, hidden names', 'access_hidden_test.py', 300],
  ['lockctl, what it says of nodes', 'lockctl_nodes_test.py', 300],
  ['nodes with different timers', 'timers_test.py', 300],
  ['lockctl, keys', 'lockctl_keys_test.py', 120],
  ['lockctl, verbs', 'lockctl_verbs_test.py', 120],
  ['lockctl, usage, help, no cell', 'lockctl_usage_test.py', 120],
  ['lockctl, history, watch, why, elect', 'lockctl_history_test.py', 120],
  ['lockctl, more options', 'lockctl_options_test.py', 120],
  ['lockctl, nested jobs', 'lockctl_nested_test.py', 300],
  ['lockctl, run', 'lockctl_run_test.py', 120],
  ['lockctl, run tells how a job ended', 'lockctl_ending_test.py', 300],
  ['lockctl, run contains what it starts', 'lockctl_tree_test.py', 240],
  ['lockctl, when it or its script is killed', 'lockctl_killed_test.py', 240],
  ['lockctl, names, controls, notes', 'lockctl_text_test.py', 180],
  ['lockctl, in a container', 'lockctl_container_test.py', 180],
  ['lockctl, completions as installed', 'lockctl_completion_test.py', 180],
  ['lockctl, on a terminal', 'lockctl_terminal_test.py', 240],
]
# These sit through outages, or make much data. ./dev test leaves them to --rest.
slow_cluster_tests = [
  ['daemon, limits and neighbours', 'neighbours_test.py', 600],
  ['faults, processes and disks', 'faults_test.py', 1200],
  ['slow disks', 'slow_disks_test.py', 300],
  ['data directories and full disks', 'disk_test.py', 300],
  ['faults, partitions', 'partition_test.py', 1200],
  ['faults, one-way and thin links between nodes', 'links_test.py', 300],
  ['membership and leader transfer', 'membership_test.py', 600],
  ['many leases', 'capacity_test.py', 300],
  ['findings, in every display', 'findings_test.py', 900],
  ['clocks that run wrong, or are slewed', 'clock_test.py', 180],
  ['ages, and wall clocks that differ', 'ages_test.py', 240],
  ['two cells where one was meant', 'two_cells_test.py', 300],
  ['mending of damaged disks', 'mending_test.py', 600],
  ['trimming and snapshots', 'snapshot_test.py', 600],
  ['a client behind a thin link', 'thin_client_test.py', 300],
  ['TLS on links that cut the stream', 'tls_links_test.py', 300],
  ['TLS with certificates of other CAs', 'tls_certificates_test.py', 300],
  ['only an heir ends a cell', 'heirs_test.py', 300],
  ['lockctl, run loses its lease', 'lockctl_loss_test.py', 300],
  ['lockctl, run rides out an outage', 'lockctl_ride_out_test.py', 600],
]
# Those that may take longest begin first, so that none is left to run alone at the end.
foreach t : cluster_tests + slow_cluster_tests
  test(t[0], python, args: ['-B', '-m', 'pytest', '-q', '-p', 'no:cacheprovider', files(t[1])],
    env: ['HOLDFAST_BUILD=' + meson.project_build_root()],
    suite: t in slow_cluster_tests ? ['cluster', 'slow'] : 'cluster',
    depends: cluster_programs + python_package, timeout: t[2], priority: t[2])
endforeach

# These need large packages, which ./dev test --all installs.
foreach t : [
  ['alerts and dashboard', 'prometheus_test.py', 300],
  ['HTTP, from a web page', 'http_browser_test.py', 300],
  ['HTTP, clients in Go, Node and Java', 'http_clients_test.py', 600],
  ['the console', 'console_test.py', 600],
]
  test(t[0], python, args: ['-B', '-m', 'pytest', '-q', '-p', 'no:cacheprovider', files(t[1])],
    env: ['HOLDFAST_BUILD=' + meson.project_build_root()], suite: 'large',
    depends: cluster_programs + python_package, timeout: t[2])
endforeach

# The promises of docs/compatibility.md. The first of these tests builds the previous release.
foreach t : [
  ['releases side by side', files('releases_test.py')],
  ['previous release, Python', [files('previous_release_test.py'), '-k', 'test_python']],
  ['previous release, lockctl', [files('previous_release_test.py'), '-k', 'test_lockctl']],
  ['previous release, HTTP', [files('previous_release_test.py'), '-k', 'test_http']],
]
  test(t[0], python, args: ['-B', '-m', 'pytest', '-q', '-p', 'no:cacheprovider', t[1]],
    env: ['HOLDFAST_BUILD=' + meson.project_build_root()], suite: 'releases',
    depends: cluster_programs + python_programs + python_package, timeout: 2400, priority: 2400)
endforeach

# The other tests here are for a build without sanitizers, which ./dev test has in any case.
if sanitized
  test('daemons and a client program', python,
    args: ['-B', '-m', 'pytest', '-q', '-p', 'no:cacheprovider', files('sanitized_test.py')],
    env: ['HOLDFAST_BUILD=' + meson.project_build_root()], suite: 'threads',
    depends: [contender, holdfastd], timeout: 600)
endif

# Beside no other test, though a build of the lowest priority may run: it judges how soon a dead
# client's lease is gone. A minute, or ten with HOLDFAST_LONG.
test('faults, torture', find_program('torture'), env: ['HOLDFAST_BUILD=' + meson.project_build_root()],
  depends: cluster_programs + python_package, suite: ['cluster', 'slow'], timeout: 1200,
  is_parallel: false, priority: -1)
