# A cell of three on one machine, to develop against. docs/install.md says how to make the image.
#
#   docker compose -f packaging/compose.yaml up -d
#   docker compose -f packaging/compose.yaml exec lock1 lockctl run demo -- echo hi
#
# Other services of this file reach it with HOLDFAST_ENDPOINTS=lock1:7420,lock2:7420,lock3:7420.
x-node: &node
  image: localhost/holdfast:0.10.0
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  # A leader gives itself 20 s to hand over.
  stop_grace_period: 30s
  environment:
    HOLDFASTD_CLUSTER: 1=lock1:7420,2=lock2:7420,3=lock3:7420
    # Anyone who reaches the file's network can read and change everything.
    HOLDFASTD_TLS: "off"
  # The image has the same check, but not every engine reads it from an OCI image.
  healthcheck:
    test: [CMD, wget, -q, -Y, "off", -O, "-", "http://127.0.0.1:7430/readyz"]
    interval: 5s
    timeout: 3s
    start_period: 30s

services:
  lock1:
    <<: *node
    command: [holdfastd, --id, "1", --name, lock1]
    volumes: ["lock1:/var/lib/holdfast"]
  lock2:
    <<: *node
    command: [holdfastd, --id, "2", --name, lock2]
    volumes: ["lock2:/var/lib/holdfast"]
  lock3:
    <<: *node
    command: [holdfastd, --id, "3", --name, lock3]
    volumes: ["lock3:/var/lib/holdfast"]

volumes:
  lock1:
  lock2:
  lock3:
