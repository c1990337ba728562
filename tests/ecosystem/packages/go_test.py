"""What only the Go package has: a program's own tls.Config."""

import shutil

import installed


def test_a_config_that_offers_http2_works_behind_a_proxy_that_speaks_it(commands, cell):
    folder = commands("go")[0][0].parent
    shutil.copy(installed.DRIVERS / "offers_http2.go", folder)
    installed.run("go", "run", "offers_http2.go", cell.nodes[1].address, cwd=folder)
