-- Laravel's users table. The password of u-KIND is clear-KIND-1.
DROP DATABASE IF EXISTS `laravel`;
CREATE DATABASE `laravel` CHARACTER SET utf8mb4;
USE `laravel`;
CREATE TABLE `users` (`id` bigint unsigned NOT NULL AUTO_INCREMENT PRIMARY KEY, `name` varchar(255) NOT NULL, `email` varchar(255) NOT NULL UNIQUE,
  `email_verified_at` timestamp NULL DEFAULT NULL, `password` varchar(255) NOT NULL, `remember_token` varchar(100) DEFAULT NULL,
  `created_at` timestamp NULL DEFAULT NULL, `updated_at` timestamp NULL DEFAULT NULL, `deleted_at` timestamp NULL DEFAULT NULL);
INSERT INTO `users` (`name`,`email`,`email_verified_at`,`password`,`created_at`,`deleted_at`) VALUES
('U bcrypt-2y','u-bcrypt-2y@example.com',NULL,'$2y$10$mZzJcsE1ZBtGEb6bvqzztOVc36velR/U36IZgUMR9jcHtJdeTe0Ii','2024-01-01 00:00:00',NULL),
('U argon2id-laravel','u-argon2id-laravel@example.com','2024-01-01 00:00:00','$argon2id$v=19$m=65536,t=4,p=1$ZnY9tAlhXjV36+f2jkspAQ$Cxu0NBaZ/LhtBBiN+7EZyuopzGtlmxZ2UvfZFLL4Tak','2024-01-01 00:00:00',NULL),
('U argon2i','u-argon2i@example.com','2024-01-01 00:00:00','$argon2i$v=19$m=4096,t=3,p=1$nErAsDSESlWY5UYmvTYp/w$sUdmJn9SY1pdr9H2b0HmGs3lJBG3Vh8vkFU+UqdBnks','2024-01-01 00:00:00',NULL),
('U bcrypt-unicode','u-bcrypt-unicode@example.com','2024-01-01 00:00:00','$2b$10$9XFvkd8TpqBg6xAL7jbYqOIn40BcCn0cmh8dtr8fSZa8s78sMut9O','2024-01-01 00:00:00',NULL);
