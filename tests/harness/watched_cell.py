"""A cell as a monitor sees it."""

import http.client

from prometheus_client.parser import text_string_to_metric_families

from cell import Cell


class WatchedCell(Cell):
    """A cell whose nodes serve HTTP, each at its own port."""

    def start(self, *ids, args=()):
        for i in ids or self.nodes:
            super().start(i, args=[*args, "--http", self.http_address(i)])

    def http_address(self, i):
        host, port = self.nodes[i].address.split(":")
        return f"{host}:{int(port) + 1000}"

    def ask(self, i, path, method="GET", timeout=10):
        """The status and the body of one request."""
        connection = http.client.HTTPConnection(self.http_address(i), timeout=timeout)
        try:
            connection.request(method, path)
            response = connection.getresponse()
            return response.status, response.read().decode()
        finally:
            connection.close()

    def metrics(self, i):
        """Families by name; each one's samples by name and labels."""
        status, text = self.ask(i, "/metrics")
        assert status == 200
        return {family.name: family for family in text_string_to_metric_families(text)}

    def value(self, i, name, **labels):
        """One sample's value; None if there is none."""
        for family in self.metrics(i).values():
            for sample in family.samples:
                if sample.name == "holdfast_" + name and labels.items() <= sample.labels.items():
                    return sample.value
        return None
