# Replaces apt's sources with a local stand-in for Debian, and PGDG's setup script with one that adds a stand-in for PGDG.

# package REPOSITORY NAME VERSION [DEPENDS]
package() {
  mkdir -p "/tmp/$2/DEBIAN" "/srv/$1"
  printf 'Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: none\nDescription: empty\n' "$2" "$3+$1" > "/tmp/$2/DEBIAN/control"
  [ -z "$4" ] || echo "Depends: $4" >> "/tmp/$2/DEBIAN/control"
  file="/srv/$1/$2.deb"
  dpkg-deb --build "/tmp/$2" "$file" > /dev/null
  {
    cat "/tmp/$2/DEBIAN/control"
    printf 'Filename: ./%s.deb\nSize: %s\nSHA256: %s\n\n' "$2" "$(stat -c %s "$file")" "$(sha256sum < "$file" | cut -c -64)"
  } >> "/srv/$1/Packages"
}

# publish REPOSITORY CODENAME
publish() {
  index="/srv/$1/Packages"
  printf 'Codename: %s\nDate: %s\nSHA256:\n %s %s Packages\n' \
    "$2" "$(date -Ru)" "$(sha256sum < "$index" | cut -c -64)" "$(stat -c %s "$index")" > "/srv/$1/Release"
}

package debian libpq5 17
package debian pgbouncer 1 libpq5
package debian libprotobuf-c1 1
package debian libgeos-c1t64 13
package debian gdal-data 36
package debian libgdal36 36 'gdal-data (>= 36), libgeos-c1t64'
publish debian trixie

package pgdg libpq5 18
package pgdg pgbouncer 2 libpq5
package pgdg libprotobuf-c1 2
package pgdg libgeos-c1t64 14
package pgdg gdal-data 39
package pgdg libgdal39 39 'gdal-data (>= 39), libgeos-c1t64'
package pgdg postgresql-18 18 'libpq5 (>= 18)'
package pgdg postgresql-18-postgis-3 3 'postgresql-18, libgdal39, libgeos-c1t64 (>= 14), libprotobuf-c1'
publish pgdg trixie-pgdg

rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*
echo 'APT::Sandbox::User "root";' > /etc/apt/apt.conf.d/no-sandbox # this container may not change users
echo 'deb [trusted=yes] file:/srv/debian ./' > /etc/apt/sources.list
apt-get update >&2

mkdir -p /usr/share/postgresql-common/pgdg
cat > /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh << 'SCRIPT'
#!/bin/sh
echo 'deb [trusted=yes] file:/srv/pgdg ./' >> /etc/apt/sources.list
apt-get update
SCRIPT
chmod +x /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh
