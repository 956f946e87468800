# One Cairn node that serves S3 to this machine. See docs/operating/container.md.
services:
  cairn:
    image: localhost/cairn:latest
    command:
      - --set=listen.s3=0.0.0.0
      - --set=listen.admin=0.0.0.0
      # The first start allocates this much.
      - --set=device.size=${CAIRN_DEVICE_SIZE:-10GiB}
    ports:
      - 127.0.0.1:9000:9000  # S3 and Swift
      - 127.0.0.1:7070:7070  # the admin API
    volumes:
      - data:/var/lib/cairn
    security_opt:
      # The default profiles of Docker and Podman deny io_uring.
      - seccomp=./seccomp.json
      - no-new-privileges
    cap_drop: [ALL]
    read_only: true
    healthcheck:
      test: [CMD, cairn, health]
      interval: 30s
      start_period: 1m
    # Time for requests in flight and write-back.
    stop_grace_period: 2m
    restart: unless-stopped

volumes:
  data:
