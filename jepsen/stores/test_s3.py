"""Tests S3 features: conditional requests, settings that become headers, and credential sources."""
import base64
import hashlib
import json
import os
import re
import socketserver
import ssl

import pytest

from support.cluster import MIB, NO_CLOUD, User
from support.processes import CommandFailed, run, soon
from support.proxy import Proxy, answer, without
from support.servers import plain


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


@pytest.mark.parametrize("dropped", ["probe", "upload", "copy"])
def test_an_upload_that_the_store_drops_is_a_storage_failure_and_a_retry_succeeds(s3, user_on, dropped):
    user = user_on(s3)
    s3.put(user.place, "f", b"old")
    s3.put(user.place, "source", bytes(9 * MIB))
    sftp = user.client()

    def abort_first(request):
        key, upload = re.search(r"/bucket/(.*)\?.*uploadId=(\w+)", request.path).groups()
        s3.s3.abort_multipart_upload(Bucket="bucket", Key=key, UploadId=upload)
        return request.forward()

    def replace():
        if dropped == "copy":
            sftp.posix_rename("source", "f")
        else:
            sftp.write("f", b"newer")

    part = r"PUT \S*/probe-\S*uploadId" if dropped == "probe" else r"PUT \S*/f\?\S*uploadId"
    # SeaweedFS accepts a copied part after an abort.
    user.proxy.once(part, answer(404, "NoSuchUpload") if dropped == "copy" else abort_first)
    pytest.raises(OSError, replace).match("storage is not usable")
    assert sftp.read("f") == b"old"

    replace()
    user.assert_holds({"f": 9 * MIB} if dropped == "copy" else {"f": 5, "source": 9 * MIB})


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
    user.client().leave()  # the first login reads the start of a file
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
    """Mocks EC2, ECS and STS. The key's name identifies the service that was called."""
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
        if key not in ("NODE", None):
            cloud.once("", answer(500))
        sftp.write("f", b"x")
        assert (len(cloud.seen) > asked) == (key not in ("NODE", None)), source
        for _, headers in user.proxy.seen:
            assert f"Credential={key}" in headers["authorization"] if key else "authorization" not in headers
        user.leave()


def test_a_failed_web_identity_does_not_lead_to_the_machines_role(s3, cluster_with, tmp_path):
    machine = Proxy(None)
    machine.usual = issue_keys
    identity = {"AWS_ROLE_ARN": "arn:aws:iam::123456789012:role/r", "AWS_WEB_IDENTITY_TOKEN_FILE": str(tmp_path / "missing"), "HOME": str(tmp_path)}
    user = User(cluster_with("", 1, dict.fromkeys(NO_CLOUD, machine.url) | identity), s3, {"credentials": "node"})
    assert "no credentials" in user.warnings[0] and machine.seen == []


@pytest.mark.parametrize("body", [b"", b'<?xml version="1.0"?>\n  ', b"<CompleteMultipartUploadResult><ETag>1"])
def test_an_answer_that_ends_early_is_repeated(s3, user_on, body):
    user = user_on(s3)
    sftp = user.client()
    for name in "fg":
        user.proxy.once(rf"POST \S*/{name}\?uploadId", lambda request: (200, {}, body))
    sftp.write("f", bytes(2 * MIB))
    sftp.rename("f", "g")
    assert user.files() == {"g": 2 * MIB}


def test_a_small_upload_is_repeated_after_a_500_and_charged_each_time(s3, user_on):
    user = user_on(s3, quota_size=100 * MIB)
    sftp, other = user.client(), user.client(1)

    def stored_and_removed(request):
        request.forward()
        other.remove("f")
        return answer(500, "InternalError")(request)
    user.proxy.once(r"PUT \S*/f$", stored_and_removed)
    sftp.write("f", b"data")
    user.assert_holds({"f": 4})


def test_a_strict_bucket_gets_checksums_and_types_and_a_rename_keeps_tags_and_class(s3, user_on):
    def strict(request):
        if request.headers["x-amz-copy-source"]:
            return answer(501, "NotImplemented")(request)
        if request.command == "PUT" and request.headers["content-md5"] != base64.b64encode(hashlib.md5(request.body).digest()).decode():
            return answer(400, "InvalidRequest")(request)
        said = request.forward()
        return answer(403, "AccessDenied")(request) if said[0] == 404 and request.command in ("GET", "HEAD") else said
    user = user_on(s3)
    user.proxy.usual = strict
    s3.s3.put_object(Bucket="bucket", Key=user.place + "/theirs", Body=b"x", Tagging="team=a%20b", StorageClass="STANDARD_IA")
    sftp = user.client()
    sftp.mkdir("d")
    sftp.write("d/page.html.filepart", data := os.urandom(9 * MIB))
    sftp.rename("d/page.html.filepart", "d/page.html")
    sftp.rename("theirs", "moved")
    page = s3.s3.get_object(Bucket="bucket", Key=user.place + "/d/page.html")
    assert (page["ContentType"], page["Body"].read()) == ("text/html", data)
    [begun] = [headers for line, headers in user.proxy.seen if line.endswith("/moved?uploads=")]
    assert (begun["x-amz-tagging"], begun["x-amz-storage-class"]) == ("team=a%20b", "STANDARD_IA")


def test_the_log_has_the_reason_of_a_refusal(s3, user_on):
    user = user_on(s3)
    user.proxy.once(r"PUT \S*/f$", lambda request: (403, {"x-amz-request-id": "R7"}, b"<Error><Code>AccessDenied</Code><Message>no kms:Key</Message></Error>"))
    pytest.raises(PermissionError, user.client().write, "f", b"x")
    soon(lambda: '"code":"AccessDenied","error":"no kms:Key","request_id":"R7"' in (user.cluster.folder / "node1/node.log").read_text())


def test_a_scan_sweeps_old_leftovers_and_spares_the_uploads_of_others(swift_as_s3, user_on):
    def aged(request):
        status, headers, body = request.forward()
        return status, headers, re.sub(rb"(<LastModified>|<Initiated>)\d{4}", rb"\g<1>2001", body)
    store, user = swift_as_s3, user_on(swift_as_s3)
    store.put(user.place, ".flotilla/probe-0", b"x")
    ids = {name: store.s3.create_multipart_upload(Bucket="bucket", Key=f"{user.place}/{name}")["UploadId"] for name in [".flotilla/probe-1", "empty", "theirs"]}
    store.s3.upload_part(Bucket="bucket", Key=user.place + "/theirs", UploadId=ids["theirs"], PartNumber=1, Body=b"x")
    user.cluster.cli("quota", "scan", user.name, "--wait")
    assert len(user.sizes()) == 4
    user.proxy.usual = aged
    user.cluster.cli("quota", "scan", user.name, "--wait")
    assert list(user.sizes()) == [".flotilla/upload/" + ids["theirs"]]


def test_a_self_signed_store_is_reached_through_https_proxy_with_its_ca_file(s3, cluster_with, tmp_path):
    run(*"openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out crt -subj /CN=store".split(), cwd=tmp_path)
    tls, store, tunnels = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), Proxy(s3.url), []
    tls.load_cert_chain(tmp_path / "crt", tmp_path / "key")

    class Tunnel(socketserver.StreamRequestHandler):
        def handle(self):
            tunnels.append(b"".join(iter(self.rfile.readline, b"\r\n")))
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            store.finish_request(tls.wrap_socket(self.connection.dup(), server_side=True), self.client_address)
    proxy = Proxy(None)
    proxy.RequestHandlerClass = Tunnel
    cluster = cluster_with("", 1, {"HTTPS_PROXY": proxy.url.replace("//", "//a:b@")})
    settings = {"endpoint": "https://store.invalid", "force_path_style": True}
    user = User(cluster, s3, settings | {"ca_file": str(tmp_path / "crt")})
    user.client().write("f", b"x")
    assert user.files() == {"f": 1} and tunnels[0].startswith(b"CONNECT store.invalid:443") and b"Basic YTpi" in tunnels[0]
    other = User(cluster, s3, settings | {"ca_file": str(s3.certificate)})
    pytest.raises(CommandFailed, cluster.sftp, other.name, "ls")
