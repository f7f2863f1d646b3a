# Stands in for the public images `postgres` and `python` of deploy/demo.yaml, with Debian's packages of both.
ARG RUN_BASE
FROM ${RUN_BASE}
RUN groupadd --gid=999 postgres && useradd --uid=999 --gid=999 postgres \
    && mkdir -p /etc/postgresql-common && echo "create_main_cluster = false" >/etc/postgresql-common/createcluster.conf \
    && apt-get update \
    && apt-get install -y --no-install-recommends postgresql python3 \
    && rm -rf /var/lib/apt/lists/* \
    && ln -s /usr/lib/postgresql/*/bin/* /usr/local/bin/
COPY start-postgres /usr/local/bin/start-postgres
ENTRYPOINT ["start-postgres"]
