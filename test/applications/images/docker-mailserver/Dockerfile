FROM debian:trixie
RUN echo 'postfix postfix/main_mailer_type select No configuration' | debconf-set-selections \
 && apt-get update && apt-get install -y postfix dovecot-imapd dovecot-lmtpd supervisor dumb-init iproute2
COPY main.cf /etc/postfix/
COPY dovecot.conf /etc/dovecot/
COPY programs.conf /etc/supervisor/conf.d/
COPY setup start-mailserver.sh /usr/local/bin/
RUN useradd --uid 5000 docker \
 && postconf -M 'submission/inet=submission inet n - n - - smtpd -o smtpd_sasl_auth_enable=yes' \
 && postconf -F '*/*/chroot=n'
EXPOSE 25 110 143 465 587 993 995 4190
ENTRYPOINT ["/usr/bin/dumb-init", "--"]
CMD ["supervisord", "--nodaemon", "-c", "/etc/supervisor/supervisord.conf"]
