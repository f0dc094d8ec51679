-- ProFTPD: mod_sql (ftpuser, ftpgroup), mod_quotatab_sql and mod_sftp_sql. The password of u-KIND is clear-KIND-1.
DROP DATABASE IF EXISTS `proftpd`;
CREATE DATABASE `proftpd` CHARACTER SET utf8mb4;
USE `proftpd`;
CREATE TABLE `ftpuser` (`id` int(10) unsigned NOT NULL AUTO_INCREMENT PRIMARY KEY, `userid` varchar(32) NOT NULL DEFAULT '',
  `passwd` varchar(128) NOT NULL DEFAULT '', `uid` smallint(6) NOT NULL DEFAULT 5500, `gid` smallint(6) NOT NULL DEFAULT 5500,
  `homedir` varchar(255) NOT NULL DEFAULT '', `shell` varchar(16) NOT NULL DEFAULT '/sbin/nologin', `count` int(11) NOT NULL DEFAULT 0,
  `accessed` datetime DEFAULT NULL, `modified` datetime DEFAULT NULL, UNIQUE KEY `userid` (`userid`));
CREATE TABLE `ftpgroup` (`groupname` varchar(16) NOT NULL DEFAULT '', `gid` smallint(6) NOT NULL DEFAULT 5500, `members` varchar(255) NOT NULL DEFAULT '');
CREATE TABLE `ftpquotalimits` (`name` varchar(30) DEFAULT NULL, `quota_type` enum('user','group','class','all') NOT NULL DEFAULT 'user',
  `per_session` enum('false','true') NOT NULL DEFAULT 'false', `limit_type` enum('soft','hard') NOT NULL DEFAULT 'soft',
  `bytes_in_avail` bigint unsigned NOT NULL DEFAULT 0, `bytes_out_avail` bigint unsigned NOT NULL DEFAULT 0, `bytes_xfer_avail` bigint unsigned NOT NULL DEFAULT 0,
  `files_in_avail` int unsigned NOT NULL DEFAULT 0, `files_out_avail` int unsigned NOT NULL DEFAULT 0, `files_xfer_avail` int unsigned NOT NULL DEFAULT 0);
CREATE TABLE `ftpquotatallies` (`name` varchar(30) NOT NULL DEFAULT '', `quota_type` enum('user','group','class','all') NOT NULL DEFAULT 'user',
  `bytes_in_used` bigint NOT NULL DEFAULT 0, `bytes_out_used` bigint NOT NULL DEFAULT 0, `bytes_xfer_used` bigint NOT NULL DEFAULT 0,
  `files_in_used` int NOT NULL DEFAULT 0, `files_out_used` int NOT NULL DEFAULT 0, `files_xfer_used` int NOT NULL DEFAULT 0);
CREATE TABLE `sftpuserkeys` (`name` varchar(32) NOT NULL, `key` text NOT NULL);
INSERT INTO `ftpuser` (`userid`,`passwd`,`uid`,`gid`,`homedir`,`shell`,`accessed`) VALUES
('u-des-crypt','tIPfkZoSFpA/w',2000,2000,'/srv/ftp/u-des-crypt','/sbin/nologin','2019-01-02 03:04:05'),
('u-md5crypt','$1$NgSPkLGY$gZ252iwevZ5HctmL5GVPi.',2001,2000,'/srv/ftp/u-md5crypt','/bin/false','2019-01-02 03:04:05'),
('u-sha256crypt','$5$CWhn5FF7FBi5Zax9$iIN4qygQ3DG5J5Z6BcZIL9MXOPZATx0TBnpJtyLtLp7',2002,2000,'/srv/ftp/u-sha256crypt','/sbin/nologin','2019-01-02 03:04:05'),
('u-sha512crypt','$6$N55udBzmhVyVEqeO$RdExKFD0yYd.CnINgIa50OekGx7jt83DlaY1AHIvqYvPSTsY36vQ.6k9me4A1urA5MONcALXKdUB42ECSDGjQ0',2003,2000,'/srv/ftp/u-sha512crypt','/bin/false','2019-01-02 03:04:05'),
('u-bcrypt-2y','$2y$10$mZzJcsE1ZBtGEb6bvqzztOVc36velR/U36IZgUMR9jcHtJdeTe0Ii',2004,2000,'/srv/ftp/u-bcrypt-2y','/sbin/nologin','2019-01-02 03:04:05'),
('u-proftpd-sha1','{sha1}VhCsA9sBmeaG585rvFU9bFsSV5I=',2005,2000,'/srv/ftp/u-proftpd-sha1','/bin/false','2019-01-02 03:04:05'),
('u-ldap-md5','{MD5}kIVWCllC1y/doMhg3Mmqrw==',2006,2000,'/srv/ftp/u-ldap-md5','/sbin/nologin','2019-01-02 03:04:05'),
('u-mysql-password','*17C351FC58F7783F8ECC1D0D6FBAC2B155CDA512',2007,2000,'/srv/ftp/u-mysql-password','/bin/false','2019-01-02 03:04:05'),
('u-plain','clear-plain-1',2008,2000,'/srv/ftp/u-plain','/sbin/nologin','2019-01-02 03:04:05'),
('u-empty','',2009,2000,'/srv/ftp/u-empty','/bin/false','2019-01-02 03:04:05');
INSERT INTO `ftpgroup` (`groupname`,`gid`,`members`) VALUES
('ftpgroup',2000,'u-plain,u-md5crypt'),
('ftpgroup',2000,'u-sha512crypt');
INSERT INTO `ftpquotalimits` (`name`,`quota_type`,`limit_type`,`bytes_in_avail`,`files_in_avail`) VALUES
('u-plain','user','hard',15728640,50),
(NULL,'all','soft',0,0);
INSERT INTO `ftpquotatallies` (`name`,`quota_type`,`bytes_in_used`,`files_in_used`) VALUES
('u-plain','user',4096,2);
INSERT INTO `sftpuserkeys` (`name`,`key`) VALUES
('u-plain','---- BEGIN SSH2 PUBLIC KEY ----
Comment: "256-bit ED25519"
AAAAC3NzaC1lZDI1NTE5AAAAIATvjuDuhhc5AiZMPRsxZ6L0M05YrfSQArop2dLyub2Q
---- END SSH2 PUBLIC KEY ----
');
