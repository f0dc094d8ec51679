"""What only S3 has: conditions, settings that become headers, and sources of credentials."""
import json
import os

import botocore.auth
import botocore.awsrequest
import botocore.credentials
import pytest

from cluster import MIB, NO_CLOUD, User
from processes import CommandFailed
from proxy import Proxy, answer
from servers import plain


def without(s3, *dropped):
    """Forwards a request without these headers, signed anew with the store's own keys."""
    def forward(request):
        kept = {name: value for name, value in request.headers.items() if name not in ("authorization", *dropped)}
        anew = botocore.awsrequest.AWSRequest(request.command, request.server.url + request.path, kept, request.body)
        botocore.auth.S3SigV4Auth(botocore.credentials.Credentials(s3.key, s3.secret), "s3", "us-east-1").add_auth(anew)
        request.headers = dict(anew.headers)
        return request.forward()
    return forward


def test_the_probe_sees_a_store_that_ignores_conditions(s3, user_on):
    user = user_on(s3)
    user.proxy.usual = without(s3, "if-match", "if-none-match")
    for data in [b"first", b"second"]:
        user.client().write("f", data)
    pytest.raises(OSError, user.clients[0].write, "f", b"x", "a").match("upload it whole")
    user.assert_holds({"f": 6})


def test_an_error_behind_status_200_is_no_success_and_a_file_that_looks_like_one_is_a_file(s3, user_on):
    user, text = user_on(s3), b"<Error><Code>NoSuchBucket</Code></Error>"
    user.client().write("f", b"old")
    user.proxy.once(r"POST \S*/f\?uploadId", answer(200, "InternalError"))
    user.clients[0].write("f", text)
    assert user.clients[0].read("f") == text


def test_keys_that_are_confined_to_their_prefix_do_all(s3, user_on):
    def confined(request):
        said = user.place in request.path and request.forward()
        return said if said and (request.command, said[0]) != ("HEAD", 404) else (403, {}, b"")
    user = user_on(s3)
    user.proxy.usual = confined
    user.client().write("f", b"x")
    user.clients[0].rename("f", "g")
    user.assert_holds({"g": 1})


def test_class_acl_and_encryption_reach_the_store(s3, user_on):
    user = user_on(s3, {"storage_class": "STANDARD_IA", "acl": "private", "encryption": "aws:kms", "kms_key_id": "k"})
    wanted = {"x-amz-storage-class": "STANDARD_IA", "x-amz-acl": "private", "x-amz-server-side-encryption": "aws:kms",
              "x-amz-server-side-encryption-aws-kms-key-id": "k"}
    user.proxy.usual = without(s3, *list(wanted)[2:])
    user.client().write("f", b"x")
    user.clients[0].rename("f", "g")
    sent = [headers for line, headers in user.proxy.seen if line.endswith("/g?uploads=") or line.startswith("PUT") and line.endswith("/f")]
    assert len(sent) == 2 and all(wanted.items() <= dict(headers).items() for headers in sent)


def test_a_customers_key_encrypts(s3, user_on):
    user = user_on(s3, {"sse_customer_key": plain("a passphrase")})
    for size in [100, 9 * MIB]:
        user.client().write("f", bytes(size))
        user.clients[0].posix_rename("f", "g")
        assert user.clients[0].read("g") == bytes(size)
        pytest.raises(s3.s3.exceptions.ClientError, s3.s3.get_object, Bucket="bucket", Key=user.place + "/g")


def test_what_others_stored_is_listed_in_pages_counted_and_keeps_its_metadata(s3, user_on):
    user, names = user_on(s3), [f"n{number}" for number in range(1100)]
    for name in names:
        s3.put(user.place, "many/" + name, b"")
    s3.s3.put_object(Bucket="bucket", Key=user.place + "/f", Body=b"x", ContentType="text/csv", Metadata={"by": "them"})
    assert user.client().listdir("many") == sorted(names)
    user.clients[0].rename("f", "g")
    moved = s3.s3.head_object(Bucket="bucket", Key=user.place + "/g")
    assert (moved["ContentType"], moved["Metadata"]["by"]) == ("text/csv", "them")
    user.assert_exact()


def test_a_small_download_is_one_request_and_a_large_one_is_whole(s3, user_on):
    user = user_on(s3)
    sftp = user.client()
    for size in [0, 1, MIB // 4, MIB // 4 + 1, 5 * MIB]:
        s3.put(user.place, "f", data := os.urandom(size))
        user.proxy.seen.clear()
        assert sftp.read("f") == data
        assert (len(user.proxy.seen) == 1) == (0 < size <= MIB // 4)


def test_a_client_with_many_reads_under_way_fetches_each_range_once(s3, user_on):
    user = user_on(s3)
    s3.put(user.place, "f", bytes(40 * MIB))
    user.cluster.sftp(user.name, "get f /dev/null")
    ranges = [headers["range"] for line, headers in user.proxy.seen if line.startswith("GET") and line.endswith("/f")]
    assert len(ranges) == len(set(ranges)) == 11, ranges


def test_a_bucket_is_reached_by_its_own_name_over_tls_and_only_with_a_trusted_certificate(s3, cluster_with, tmp_path):
    cluster, hosts = cluster_with("", 1), tmp_path / "hosts"
    hosts.write_text("127.0.0.1 localhost bucket.s3.test\n")
    with_hosts = ("unshare", "--map-root-user", "--mount", "sh", "-c", f'mount --bind {hosts} /etc/hosts && exec "$@"', "-")
    user = User(cluster, s3, {"endpoint": f"https://s3.test:{s3.ports['s3.port.https']}"})
    cluster.restart(0, *with_hosts)
    pytest.raises(CommandFailed, cluster.sftp, user.name, f"put {hosts} f")
    assert b"invalid peer certificate" in cluster.all_written()
    cluster.restart(0, *with_hosts, "env", f"SSL_CERT_FILE={s3.certificate}")
    user.client().write("f", data := os.urandom(9 * MIB))
    user.clients[0].rename("f", "g")
    assert user.clients[0].read("g") == data
    user.assert_holds({"g": len(data)})


def issue_keys(request):
    """Stands in for EC2, ECS and STS. The key's name says which was asked."""
    asked, signed = request.path + request.body.decode(), request.headers["authorization"] or ""
    if asked.endswith(("/api/token", "/security-credentials/")):
        return 200, {}, b"name"
    kind = "WEB" if "WebIdentityToken=proof" in asked else "ROLE" if "/sts/" in signed else "EC2" if "meta-data" in asked else "ECS"
    keys = {"AccessKeyId": kind.ljust(20, "X"), "SecretAccessKey": "s", "Expiration": "2099-01-01T00:00:00Z"}
    if kind in ("EC2", "ECS"):
        return 200, {}, json.dumps(keys | {"Code": "Success", "Token": "t"}).encode()
    verb = "AssumeRole" if kind == "ROLE" else "AssumeRoleWithWebIdentity"
    fields = "".join(f"<{name}>{value}</{name}>" for name, value in (keys | {"SessionToken": "t"}).items())
    return 200, {}, f"<{verb}Response><{verb}Result><Credentials>{fields}</Credentials></{verb}Result></{verb}Response>".encode()


def test_each_source_of_credentials_signs_and_is_asked_again_after_an_expiry(s3, cluster_with, tmp_path):
    cloud, role = Proxy(None), "arn:aws:iam::123456789012:role/r"
    cloud.usual = issue_keys
    (tmp_path / "token").write_text("proof")
    own = {"AWS_ACCESS_KEY_ID": "NODE", "AWS_SECRET_ACCESS_KEY": "s", "AWS_ROLE_ARN": role, "AWS_WEB_IDENTITY_TOKEN_FILE": str(tmp_path / "token")}
    cluster = cluster_with("", 1, dict.fromkeys(NO_CLOUD, cloud.url) | own)
    for source, key in [("node", "NODE"), ("ec2", "EC2"), ("ecs", "ECS"), ("web-identity", "WEB"), ("static", "ROLE"), ("anonymous", None)]:
        user = User(cluster, s3, {"credentials": source, "role_arn": role if key == "ROLE" else ""})
        user.proxy.usual = without(s3, "x-amz-security-token")
        sftp, asked = user.client(), len(cloud.seen)
        user.proxy.once(r"PUT \S*/f$", answer(400, "ExpiredToken"))
        sftp.write("f", b"x")
        assert (len(cloud.seen) > asked) == (key not in ("NODE", None)), source
        for _, headers in user.proxy.seen:
            assert f"Credential={key}" in headers["authorization"] if key else "authorization" not in headers
        user.leave()
