#!/bin/bash
# Configures the applications in a chroot, as their manuals say. All use memcached at
# 127.0.0.1:11211, with their default timeouts. $1 is the password of the users.
set -eu
password=$1

# MediaWiki
php /usr/share/mediawiki/maintenance/run.php install --confpath /etc/mediawiki \
  --dbtype sqlite --dbpath /var/lib/mediawiki/data --skins Vector \
  --server http://wiki.example.com --scriptpath /mediawiki --pass "$password" Wiki Alice
php /usr/share/mediawiki/maintenance/run.php createAndPromote Bob "$password"
chown -R www-data: /var/lib/mediawiki/data /var/cache/mediawiki
cat >>/etc/mediawiki/LocalSettings.php <<'END'
$wgMainCacheType = CACHE_MEMCACHED;
$wgSessionCacheType = CACHE_MEMCACHED;
$wgMemCachedServers = ['127.0.0.1:11211'];
END

# SimpleSAMLphp is the service provider under test. A second configuration is the identity
# provider, which stands for another organization, and has its sessions in files.
cd /etc/simplesamlphp
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=idp.example.com -keyout idp.key -out idp.crt
chown www-data idp.key
idp=http://idp.example.com/simplesamlphp/saml2/idp
sp=http://sp.example.com/simplesamlphp/module.php/saml/sp
cat >>config.php <<'END'
$config['certdir'] = '/etc/simplesamlphp/';
$config['session.cookie.secure'] = false;
END
cat >authsources.php <<END
<?php \$config = ['default-sp' => ['saml:SP', 'entityID' => 'urn:sp', 'idp' => 'urn:idp']];
END
cat >metadata/saml20-idp-remote.php <<END
<?php \$metadata['urn:idp'] = [
  'SingleSignOnService' => '$idp/SSOService.php',
  'SingleLogoutService' => '$idp/SingleLogoutService.php',
  'certificate' => 'idp.crt',
];
END
mkdir idp
cat config.php - >idp/config.php <<'END'
$config['enable.saml20-idp'] = true;
$config['module.enable']['exampleauth'] = true;
END
cat >idp/authsources.php <<END
<?php \$config = ['users' => ['exampleauth:UserPass', 'alice:$password' => ['uid' => ['alice']]]];
END
cat >metadata/saml20-idp-hosted.php <<'END'
<?php $metadata['urn:idp'] = [
  'host' => '__DEFAULT__',
  'privatekey' => 'idp.key',
  'certificate' => 'idp.crt',
  'auth' => 'users',
];
END
cat >metadata/saml20-sp-remote.php <<END
<?php \$metadata['urn:sp'] = [
  'AssertionConsumerService' => '$sp/saml2-acs.php/default-sp',
  'SingleLogoutService' => '$sp/saml2-logout.php/default-sp',
];
END
cat >>config.php <<'END'
$config['store.type'] = 'memcache';
END
cat >/etc/apache2/sites-available/idp.conf <<'END'
<VirtualHost *:80>
  ServerName idp.example.com
  SetEnv SIMPLESAMLPHP_CONFIG_DIR /etc/simplesamlphp/idp
</VirtualHost>
END

# LemonLDAP::NG has demonstration users. Its local caches would hide the store for ten minutes, so
# they are bypassed: each page is like the first after that time.
cat >/root/all.ini <<'END'
globalStorage = Apache::Session::Memcached
globalStorageOptions = { \
  Servers => '127.0.0.1:11211', \
  generateModule => 'Lemonldap::NG::Common::Apache::Session::Generate::SHA256', \
  noCache => 1 }
handlerInternalCache = 0
; Captchas would need ImageMagick.
captcha_register_enabled = 0
captcha_mail_enabled = 0
END
sed -i '/^\[all\]/r /root/all.ini' /etc/lemonldap-ng/lemonldap-ng.ini
# With one process, a broken connection shows in the step that has broken it.
echo 'FcgidMaxProcessesPerClass 1' >/etc/apache2/conf-available/one-portal.conf

a2enmod fcgid headers rewrite
a2enconf mediawiki simplesamlphp one-portal
a2ensite idp portal-apache2
systemctl disable mediawiki-jobrunner
