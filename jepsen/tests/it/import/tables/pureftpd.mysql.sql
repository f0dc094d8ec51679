-- Pure-FTPd's MySQL backend (MYSQLCrypt any). The password of u-KIND is clear-KIND-1.
DROP DATABASE IF EXISTS `pureftpd`;
CREATE DATABASE `pureftpd` CHARACTER SET utf8mb4;
USE `pureftpd`;
CREATE TABLE `users` (`User` varchar(32) NOT NULL DEFAULT '' PRIMARY KEY, `Password` varchar(128) NOT NULL DEFAULT '', `Uid` int(11) NOT NULL DEFAULT 14,
  `Gid` int(11) NOT NULL DEFAULT 5, `Dir` varchar(128) NOT NULL DEFAULT '', `QuotaFiles` int(10) NOT NULL DEFAULT 0, `QuotaSize` int(10) NOT NULL DEFAULT 0,
  `ULBandwidth` int(10) NOT NULL DEFAULT 0, `DLBandwidth` int(10) NOT NULL DEFAULT 0, `Ipaddress` varchar(64) NOT NULL DEFAULT '*',
  `Comment` tinytext, `Status` enum('0','1') NOT NULL DEFAULT '1', `ULRatio` smallint(5) NOT NULL DEFAULT 1, `DLRatio` smallint(5) NOT NULL DEFAULT 1);
INSERT INTO `users` (`User`,`Password`,`Uid`,`Gid`,`Dir`,`QuotaFiles`,`QuotaSize`,`ULBandwidth`,`DLBandwidth`,`Ipaddress`,`Status`) VALUES
('u-plain','clear-plain-1',3000,3000,'/srv/pure/u-plain/./',0,0,0,0,'127.0.0.1','1'),
('u-raw-md5','196b3a281729d3c52f53eff057efac15',3001,3000,'/srv/pure/u-raw-md5/./',10,5,1,2,'*','1'),
('u-raw-sha1','f4adc9aa27088984855cfdb9c7bd4dcf9e07a4ff',3002,3000,'/srv/pure/u-raw-sha1/./',20,10,2,4,'127.0.0.1','1'),
('u-md5crypt','$1$NgSPkLGY$gZ252iwevZ5HctmL5GVPi.',3003,3000,'/srv/pure/u-md5crypt/./',30,15,3,6,'*','0'),
('u-sha512crypt','$6$N55udBzmhVyVEqeO$RdExKFD0yYd.CnINgIa50OekGx7jt83DlaY1AHIvqYvPSTsY36vQ.6k9me4A1urA5MONcALXKdUB42ECSDGjQ0',3004,3000,'/srv/pure/u-sha512crypt/./',40,20,4,8,'127.0.0.1','1'),
('u-mysql-password','*17C351FC58F7783F8ECC1D0D6FBAC2B155CDA512',3005,3000,'/srv/pure/u-mysql-password/./',50,25,5,10,'*','1'),
('u-argon2id','$argon2id$v=19$m=65536,t=1,p=2$XYgwPfcZLVkIyI5EgTcDrw$Tayou3USBi4JvLsK8vuTZOykG7GwvzvbSOLRlK8iGNM',3006,3000,'/srv/pure/u-argon2id/./',60,30,6,12,'127.0.0.1','1'),
('u-scrypt-crypt','$7$CU..../....FACQ5UeCyqLYnj/zp6.fB0$QYm3MTiLVPqS9zxk1wGMK.yo3VK17cmMnpEcQI8BO6D',3007,3000,'/srv/pure/u-scrypt-crypt/./',70,35,7,14,'*','1');
