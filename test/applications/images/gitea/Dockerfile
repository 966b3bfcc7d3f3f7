FROM debian:trixie
RUN groupadd -g 1000 git && useradd -u 1000 -g git -d /data/git -s /bin/bash -p '*' git \
  && apt-get update && apt-get install -y git openssh-server s6 && rm /etc/ssh/ssh_host_*
COPY entrypoint /usr/bin/
COPY run-gitea /etc/s6/gitea/run
COPY run-openssh /etc/s6/openssh/run
COPY app.ini /etc/templates/
# The container ends with Gitea.
RUN printf '#!/bin/sh\nexec s6-svscanctl -t /etc/s6\n' >/etc/s6/gitea/finish && chmod +x /etc/s6/gitea/finish
COPY conda/bin/gitea /usr/local/bin/
ENV USER=git GITEA_CUSTOM=/data/gitea
VOLUME /data
EXPOSE 22 3000
ENTRYPOINT ["/usr/bin/entrypoint"]
CMD ["/usr/bin/s6-svscan", "/etc/s6"]
