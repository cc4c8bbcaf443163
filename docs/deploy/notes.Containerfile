# The example program with paxosd. In a checkout, after building the image "paxosd":
#   docker build --file docs/deploy/notes.Containerfile --tag notes examples/notes
FROM paxosd
USER root
RUN apk add --no-cache python3
COPY notes.py /srv/notes/
USER node
CMD ["start", "--config", "/etc/paxosd/notes.yaml"]
