# Load the image first: docker load --input posthouse-@VERSION@.oci.tar
name: posthouse

services:
  posthouse:
    image: localhost/posthouse:@VERSION@
    pull_policy: never
    restart: unless-stopped
    stop_grace_period: 1m
    volumes:
      - data:/var/lib/posthouse
    # IPv4 only: Docker proxies IPv6 connections to an IPv4 network, which hides the client's address.
    ports:
      - "0.0.0.0:25:25" # SMTP
      - "0.0.0.0:80:80" # client autoconfiguration
      - "0.0.0.0:443:443" # webmail, calendars, contacts and mobile devices
      - "0.0.0.0:465:465" # submission with implicit TLS
      - "0.0.0.0:587:587" # submission with STARTTLS
      - "0.0.0.0:993:993" # IMAP
      - "0.0.0.0:4040:4040" # setup wizard and admin console
    cap_drop:
      - ALL
    security_opt:
      - no-new-privileges:true
    # Lets the unprivileged server bind the standard ports inside the container.
    sysctls:
      net.ipv4.ip_unprivileged_port_start: 0
    ulimits:
      nofile: 65536

volumes:
  data:
