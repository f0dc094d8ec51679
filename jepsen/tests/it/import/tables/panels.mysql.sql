-- Froxlor (ftp_users, panel_customers) and ISPConfig (ftp_user). The password of u-KIND is clear-KIND-1.
CREATE DATABASE panels CHARACTER SET utf8mb4;
USE panels;
SET @hash = '$1$NgSPkLGY$gZ252iwevZ5HctmL5GVPi.';
CREATE TABLE panel_customers (customerid int, loginname varchar(50), diskspace bigint, deactivated tinyint(1));
CREATE TABLE ftp_users (id int, username varchar(255), uid int, gid int, password varchar(255), homedir varchar(255),
  shell varchar(255), login_enabled enum('N','Y'), login_count int, last_login datetime, up_count int, up_bytes bigint,
  down_count int, down_bytes bigint, customerid int, description varchar(255));
INSERT INTO panel_customers VALUES (1, 'u-md5crypt', 5120, 0), (2, 'off', -1024, 0);
INSERT INTO ftp_users VALUES
(1, 'u-md5crypt', 10000, 10000, @hash, '/srv/webs/a/', '/bin/false', 'Y', 1, NOW(), 1, 1, 0, 0, 1, ''),
(2, 'off', 10001, 10001, @hash, '/srv/webs/b/', '/bin/bash', 'N', 0, NULL, 0, 0, 0, 0, 2, '');
CREATE TABLE ftp_user (ftp_user_id int, sys_userid int, sys_groupid int, sys_perm_user varchar(5), sys_perm_group varchar(5),
  sys_perm_other varchar(5), server_id int, parent_domain_id int, username varchar(64), username_prefix varchar(50),
  password varchar(200), quota_size bigint, active enum('n','y'), uid varchar(64), gid varchar(64), dir varchar(255),
  quota_files bigint, ul_ratio int, dl_ratio int, ul_bandwidth int, dl_bandwidth int, expires datetime);
INSERT INTO ftp_user VALUES
(1, 1, 0, 'riud', 'riud', '', 1, 1, 'u-md5crypt', '', @hash, 5, 'y', 'web1', 'client0', '/srv/web1', -1, -1, -1, -1, -1, NULL),
(2, 1, 1, 'riud', 'riud', '', 1, 2, 'off', '', @hash, -1, 'n', 'web2', 'client1', '/srv/web2', -1, -1, -1, -1, -1, NULL);
