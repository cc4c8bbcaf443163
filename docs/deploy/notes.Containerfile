# The example program with paxosd. In a checkout, after building the image "paxosd":
#   docker build --file docs/deploy/notes.Containerfile --tag notes examples/notes
FROM paxosd
USER root
RUN apt-get update && apt-get install --yes --no-install-recommends python3 && rm -rf /var/lib/apt/lists/*
COPY notes.py /srv/notes/
USER node
CMD ["start", "--config", "/etc/paxosd/notes.yaml"]
