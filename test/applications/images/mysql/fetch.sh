micromamba create --yes --quiet --prefix "$PWD/mysql" --relocate-prefix /opt/mysql --override-channels \
  --channel conda-forge mysql-server=8.4.2 mysql-client=8.4.2
find mysql/bin -type f ! -name mysql ! -name mysqld ! -name mysqladmin ! -name mysqldump -delete
rm -rf mysql/include mysql/lib/*.a
