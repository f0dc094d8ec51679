-- vsftpd through pam_mysql: one table per value of its crypt option. The password of u-KIND is clear-KIND-1.
DROP DATABASE IF EXISTS `vsftpd`;
CREATE DATABASE `vsftpd` CHARACTER SET utf8mb4;
USE `vsftpd`;
CREATE TABLE `accounts_crypt0` (`id` int NOT NULL AUTO_INCREMENT PRIMARY KEY, `username` varchar(30) NOT NULL UNIQUE, `pass` varchar(128) NOT NULL);
INSERT INTO `accounts_crypt0` (`username`,`pass`) VALUES
('u-plain','clear-plain-1');
CREATE TABLE `accounts_crypt1` (`id` int NOT NULL AUTO_INCREMENT PRIMARY KEY, `username` varchar(30) NOT NULL UNIQUE, `pass` varchar(128) NOT NULL);
INSERT INTO `accounts_crypt1` (`username`,`pass`) VALUES
('u-des-crypt','tIPfkZoSFpA/w'),
('u-md5crypt','$1$NgSPkLGY$gZ252iwevZ5HctmL5GVPi.'),
('u-sha512crypt','$6$N55udBzmhVyVEqeO$RdExKFD0yYd.CnINgIa50OekGx7jt83DlaY1AHIvqYvPSTsY36vQ.6k9me4A1urA5MONcALXKdUB42ECSDGjQ0'),
('u-yescrypt','$y$j9T$v3ss8eZIeXP1tlv.h5O6y.$0qdE/mthG2SwTXBBmki4ik032Z9.s7cSkXXCvjnozi6');
CREATE TABLE `accounts_crypt2` (`id` int NOT NULL AUTO_INCREMENT PRIMARY KEY, `username` varchar(30) NOT NULL UNIQUE, `pass` varchar(128) NOT NULL);
INSERT INTO `accounts_crypt2` (`username`,`pass`) VALUES
('u-mysql-password','*17C351FC58F7783F8ECC1D0D6FBAC2B155CDA512'),
('u-mysql-old-password','49d5ee0a77ed98e7');
CREATE TABLE `accounts_crypt3` (`id` int NOT NULL AUTO_INCREMENT PRIMARY KEY, `username` varchar(30) NOT NULL UNIQUE, `pass` varchar(128) NOT NULL);
INSERT INTO `accounts_crypt3` (`username`,`pass`) VALUES
('u-raw-md5','196b3a281729d3c52f53eff057efac15');
CREATE TABLE `accounts_crypt4` (`id` int NOT NULL AUTO_INCREMENT PRIMARY KEY, `username` varchar(30) NOT NULL UNIQUE, `pass` varchar(128) NOT NULL);
INSERT INTO `accounts_crypt4` (`username`,`pass`) VALUES
('u-raw-sha1','f4adc9aa27088984855cfdb9c7bd4dcf9e07a4ff');
