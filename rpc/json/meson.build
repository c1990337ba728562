# The JSON of lockctl and of the HTTP API.
