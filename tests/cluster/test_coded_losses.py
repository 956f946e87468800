#!/usr/bin/env python3
"""Commands that give up devices and nodes of a coded pool name what they lose, and removed disks give it back."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import re
import sys
import tempfile
import time
import types
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import coded, suite, swift  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.coded import MIB  # noqa: E402
from cairntest.counting_disks import CountingDisks  # noqa: E402
from cairntest.node import bin_folder  # noqa: E402
from cairntest.s3 import S3Error  # noqa: E402


def wipe(node, disks):
    def draining():
        return {one["path"] for one in node.answer("device", "list")["devices"] if one["state"] == "draining"}

    for disk in disks:
        os.unlink(disk)
    eventually(lambda: draining() >= set(disks), "the wiped disks are draining")


class CodedTest(unittest.TestCase):
    def grow(self, first, count, disks):
        token = first.answer("cluster", "init")["join_token"]
        others = [self.enterContext(coded.Disks(disks, 256, token=token)) for _ in range(count)]
        coded.settle(first)
        return others

    def follow_advice(self, node):
        for advice in node.health()["advice"]:
            node.answer(*re.search("cairn (pool set .*)", advice)[1].split())
        self.assertEqual(coded.settle(node)["advice"], [])


class OneNode(CodedTest):
    def test_a_disk_is_not_removed_while_a_stale_position_needs_it(self):
        node = self.enterContext(coded.Disks(6, 256, {"reactors": 2, "device.shards": 2}))
        objects = coded.new_bucket(node).add(node.s3(), "old", 4)
        objects.add(node.restart_without(0).s3(), "new", 8)
        node.restart_without(1, 2).answer("device", "add", node.new_disk())
        self.assertIn("--lost", coded.await_problem(node, "sets_incomplete")["cure"])
        refused = node.cli("device", "remove", node.disks[1])
        self.assertRegex(refused.stderr, "pool 'ec'.*--lost")
        coded.settle(node.restart_without())
        self.assertEqual({one["state"] for one in node.answer("device", "list")["devices"]}, {"active"})
        objects.check(node.s3())

    def give_up_two_of_five(self, code, fill):
        node = self.enterContext(coded.Disks(5, 256))
        node.answer("pool", "set", "default", "--replicas", "5", "--failure-domain", "device")
        filled = fill(node, coded.new_bucket(node, code))
        node.restart_without(0, 1)
        for disk in node.disks[:2]:
            node.answer("device", "remove", disk, "--lost")
        for _ in range(2):
            node.answer("device", "add", node.new_disk())
        return node, filled

    def test_the_last_fragment_of_a_stripe_moves_with_its_position(self):
        node, objects = self.give_up_two_of_five("2+1", lambda node, new: new.add(node.s3(), "o", 40, MIB // 4))
        for disk in node.disks[2:5]:
            node.answer("device", "add", node.new_disk())
            node.answer("device", "drain", disk)
        node.answer("device", "salvage", node.disks[0] + ".out")
        objects.check(node.s3())

    def test_an_upload_with_a_lost_part_is_named_and_can_not_be_completed(self):
        def begin(node, _):
            upload = node.s3().ok("POST", "data", "big", query=[("uploads", "")]).xml.findtext("UploadId")
            return upload, send_part(node, upload)

        def send_part(node, upload):
            query = [("partNumber", "1"), ("uploadId", upload)]
            return node.s3().ok("PUT", "data", "big", query=query, body=bytes(MIB)).headers["etag"]

        def complete():
            part = f"<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
            return node.s3().request("POST", "data", "big", query=[("uploadId", upload)],
                                     body=f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>".encode())

        node, (upload, etag) = self.give_up_two_of_five("4+1", begin)
        coded.await_problem(node, "objects_lost", f"data/big (unfinished upload {upload})")
        self.assertIn(b"InvalidPart", complete().body)
        send_part(node, upload)
        self.assertEqual(complete().status, 200)
        self.assertEqual(node.s3().get("data", "big").body, bytes(MIB))
        coded.settle(node)

    def test_an_upload_with_a_corrupt_part_does_not_replace_the_object(self, code=None):
        def send_part():
            query = [("partNumber", "1"), ("uploadId", upload)]
            return [(1, node.s3().ok("PUT", "data", "big", query=query, body=body).etag)]

        node, body = self.enterContext(coded.Disks(3 if code else 1, 256)), os.urandom(2 * MIB)
        if code:
            coded.new_bucket(node, code)
        else:
            node.answer("bucket", "create", "data")
        node.s3().put("data", "big", b"intact")
        upload = node.s3().ok("POST", "data", "big", query=[("uploads", "")]).xml.findtext("UploadId")
        began, parts = time.monotonic(), send_part()
        node.answer("checkpoint")
        node.stop()
        for fragment in (0, MIB):
            node.corrupt(body[fragment + 81920:][:64])
        node.start().cli("check", "scrub")
        time.sleep(max(0, began + 2.1 - time.monotonic()))  # A younger upload is not checked.
        self.assertRaisesRegex(S3Error, "InvalidPart", node.s3().complete, "data", "big", upload, parts)
        coded.await_problem(node, "objects_lost", upload)
        self.assertRaisesRegex(S3Error, "InvalidPart", node.s3().complete, "data", "big", upload, parts)
        self.assertEqual(node.s3().get("data", "big").body, b"intact")
        self.assertEqual(node.s3().complete("data", "big", upload, send_part()).status, 200)
        self.assertEqual(node.s3().get("data", "big").body, body)

    def test_an_upload_with_a_corrupt_coded_part_does_not_replace_the_object(self):
        self.test_an_upload_with_a_corrupt_part_does_not_replace_the_object("2+1")

    def test_a_slow_put_with_corrupt_data_does_not_replace_the_object(self, code=None):
        def pieces():
            yield body[:5 * MIB]
            time.sleep(3)
            yield body[5 * MIB:6 * MIB]
            node.answer("checkpoint")
            for fragment in (0, MIB):
                node.corrupt(body[fragment + 100:][:64])
            self.assertEqual(node.cli("check", "scrub").returncode, 1)
            yield body[6 * MIB:]

        # A scrub would repair the pages from the cache.
        node = self.enterContext(coded.Disks(3 if code else 1, 256, {"s3.stall_timeout": "300s", "engine.cache": "0B"}))
        if code:
            coded.new_bucket(node, code)
        else:
            node.answer("bucket", "create", "data")
        node.s3().put("data", "big", b"intact")
        body, source = os.urandom(8 * MIB), pieces()
        reply = node.s3().request("PUT", "data", "big", headers={"content-length": str(len(body))},
                                  body=types.SimpleNamespace(read=lambda _: next(source, b"")))
        self.assertEqual((reply.status, node.s3().request("GET", "data", "big").body[:200]), (503, b"intact"))

    def test_a_slow_put_with_corrupt_fragments_does_not_replace_the_object(self):
        self.test_a_slow_put_with_corrupt_data_does_not_replace_the_object("2+1")

    def node_with_separate_pool(self, *rule, third_disk=None):
        """Pool p has the first three disks, and everything else is on the others."""
        node = coded.Disks(6, 256)
        if third_disk:
            node.disks[2] = third_disk
            node.settings["device.path"] = ",".join(node.disks)
        self.enterContext(node)
        for number, disk in enumerate(node.disks):
            node.answer("device", "set", disk, "--class", "aa" if number < 3 else "bb")
        node.answer("pool", "set", "default", "--replicas", "3", "--failure-domain", "device", "--class", "bb")
        node.answer("pool", "create", "p", *rule, "--class", "aa")
        coded.settle(node)
        return node

    def test_a_conversion_waits_for_a_missing_replica(self):
        node = self.node_with_separate_pool("--replicas", "3", "--failure-domain", "device")
        node.answer("bucket", "create", "data")
        objects = coded.Objects("data").add(node.s3(), "o", 2)
        coded.await_tolerance(node.restart_without(0), "p", 0)
        self.assertIn("is degraded", node.answer("bucket", "convert", "data", "--pool", "p")["warnings"][0])
        eventually(lambda: "all its replicas" in node.cli("bucket", "show", "data").stdout, "the conversion waits")
        self.assertEqual(node.metric("object_converted_total"), 0)
        node.restart_without()
        eventually(lambda: node.metric("object_converted_total") == 2, "the objects are converted", 120)
        objects.check(node.s3())

    def test_completions_and_manifests_wait_for_missing_fragments(self, rule=("--erasure", "2+1")):
        def put_manifest():
            client = user.at("owner")
            return client.request("PUT", "box/large", body=b'[{"path": "/box/segment"}]',
                                  query="multipart-manifest=put").status

        node, body = self.node_with_separate_pool(*rule), os.urandom(2 * MIB)
        user = swift.User(node, "owner")
        user.ok("PUT", "box")
        node.answer("bucket", "create", "data")
        for bucket in node.answer("bucket", "list")["buckets"]:
            node.answer("bucket", "convert", bucket["name"], "--pool", "p", "--wait")
        user.ok("PUT", "box/segment", body=body)
        upload = node.s3().ok("POST", "data", "big", query=[("uploads", "")]).xml.findtext("UploadId")
        query = [("partNumber", "1"), ("uploadId", upload)]
        parts = [(1, node.s3().ok("PUT", "data", "big", query=query, body=body).etag)]
        node.s3().put("data", "big", b"intact")
        node.restart_without(0, 1, 2)
        self.assertRaisesRegex(S3Error, "ServiceUnavailable", node.s3().complete, "data", "big", upload, parts)
        self.assertEqual(put_manifest(), 503)
        self.assertEqual(node.s3().get("data", "big").body, b"intact")
        coded.settle(node.restart_without())
        self.assertEqual(node.s3().complete("data", "big", upload, parts).status, 200)
        self.assertEqual(put_manifest(), 201)
        self.assertEqual(node.s3().get("data", "big").body, body)

    def test_completions_and_manifests_wait_for_a_missing_replica(self):
        self.test_completions_and_manifests_wait_for_missing_fragments(("--replicas", "1"))

    def test_uploads_do_not_count_wiped_fragments(self, rule=("--erasure", "2+1"), wiped=2):
        def put_manifest():
            return user.request("PUT", "box/large", body=b'[{"path": "/box/segment"}]',
                                query="multipart-manifest=put").status

        def begin():
            upload = node.s3().ok("POST", "data", "big", query=[("uploads", "")]).xml.findtext("UploadId")
            query = [("partNumber", "1"), ("uploadId", upload)]
            return upload, [(1, node.s3().ok("PUT", "data", "big", query=query, body=body).etag)]

        node, body = self.node_with_separate_pool(*rule), os.urandom(2 * MIB)
        user = swift.User(node, "owner")
        user.ok("PUT", "box")
        node.answer("bucket", "create", "data")
        for bucket in node.answer("bucket", "list")["buckets"]:
            node.answer("bucket", "convert", bucket["name"], "--pool", "p", "--wait")
        user.ok("PUT", "box/segment", body=body)
        first, second = begin(), begin()
        wipe(node, node.disks[:wiped - 1])
        self.assertEqual(node.s3().complete("data", "big", *first).status, 200)
        self.assertEqual(put_manifest(), 201)
        for key in ("source", "deleted"):
            node.s3().put("data", key, body)
        node.s3().ok("DELETE", "data", "deleted")
        node.s3().put("data", "big", b"intact")
        wipe(node, node.disks[wiped - 1:wiped])
        self.assertRegex(node.cli("device", "drain", node.disks[0], "--stop").stderr, "wiped.*can't be stopped")
        self.assertEqual(node.s3().request("PUT", "data", "big", body=body).status, 503)
        self.assertRaisesRegex(S3Error, "ServiceUnavailable", node.s3().complete, "data", "big", *second)
        self.assertEqual(put_manifest(), 503)
        self.assertEqual(node.s3().get("data", "big").body, b"intact")

    def test_uploads_do_not_count_wiped_replicas(self):
        self.test_uploads_do_not_count_wiped_fragments(("--replicas", "3", "--failure-domain", "device"), 3)

    def test_a_put_waits_for_the_only_replica_that_is_not_wiped(self):
        scratch = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        slow = self.enterContext(contextlib.closing(CountingDisks(bin_folder(), scratch, 1, 256 * MIB)))
        node = self.node_with_separate_pool("--replicas", "3", "--failure-domain", "device", third_disk=slow.paths[0])
        node.answer("bucket", "create", "data", "--pool", "p")
        wipe(node, node.disks[:2])
        with concurrent.futures.ThreadPoolExecutor() as threads, slow.hung():
            put = threads.submit(node.s3().request, "PUT", "data", "big", body=os.urandom(8 * MIB))
            time.sleep(2)
            self.assertFalse(put.done())
        self.assertEqual(put.result().status, 200)

    def test_a_conversion_waits_for_the_drain_of_a_wiped_disk(self):
        node = self.enterContext(coded.Disks(3, 256))
        coded.new_bucket(node, "2+1")
        node.answer("bucket", "create", "old", "--pool", "default")
        objects = coded.Objects("old").add(node.s3(), "o", 2)
        os.unlink(node.disks[2])
        eventually(lambda: "draining" in node.cli("device", "list").stdout, "the wiped disk is draining")
        node.answer("bucket", "convert", "old", "--pool", "ec")
        eventually(lambda: "is drained" in node.cli("bucket", "show", "old").stdout, "the conversion waits")
        self.assertEqual(node.metric("object_converted_total"), 0)
        node.answer("device", "add", node.new_disk())
        eventually(lambda: node.metric("object_converted_total") == 2, "the objects are converted", 120)
        objects.check(node.s3())

    def test_a_conversion_warns_of_no_tolerance_that_the_index_lacks(self):
        node = self.enterContext(coded.Disks(4, 256))
        coded.new_bucket(node, "2+2")
        node.answer("pool", "create", "three", "--replicas", "3", "--failure-domain", "device")
        coded.settle(node)
        self.assertEqual(node.answer("bucket", "convert", "data", "--pool", "three")["warnings"], [])

    def test_a_disk_that_is_zeroed_under_the_node_stops_counting(self, forms_cluster=False):
        node = self.enterContext(coded.Disks(4, 256))
        coded.new_bucket(node, "3+1").add(node.s3(), "o", 12)
        coded.settle(node.restart())
        if forms_cluster:
            node.answer("cluster", "init")
        with open(node.disks[3], "r+b") as disk:
            disk.write(bytes(256 * MIB))
            disk.seek(MIB // 2)
            disk.write(b"a later write")
        node.cli("check", "scrub")
        coded.await_problem(node, "device_failed")
        self.assertEqual(coded.tolerance(node, "ec"), 0)

    def test_a_cluster_of_one_node_notices_a_zeroed_disk(self):
        self.test_a_disk_that_is_zeroed_under_the_node_stops_counting(forms_cluster=True)

    def test_formatting_a_removed_disk_first_takes_back_what_lost_objects_need(self):
        node, objects = self.give_up_two_of_five("4+1", lambda node, new: new.add(node.s3(), "o", 4))
        coded.await_problem(node, "objects_lost")
        for disk in node.disks[:2]:
            node.answer("device", "add", disk + ".out", "--format")
        objects.check(node.s3())

    def test_a_disk_is_not_formatted_after_an_incomplete_salvage(self):
        node, objects = self.give_up_two_of_five("4+1", lambda node, new: new.add(node.s3(), "o", 1, 4 * MIB))
        coded.await_problem(node, "objects_lost")
        self.assertIn("still belongs", node.cli("device", "add", node.disks[2], "--format").stderr)
        node.disks = [disk + ".out" for disk in node.disks[:2]]
        pages = [objects.body("o0")[at * MIB + 8192:][:64] for at in range(4)]
        page = next(page for disk in node.disks for page in pages if page in pathlib.Path(disk).read_bytes())
        self.assertIn("--yes", node.cli("device", "add", node.corrupt(page).pop(), "--format").stderr)

    def test_a_cluster_of_one_node_is_told_how_to_rebuild_its_index(self):
        node = self.enterContext(coded.Disks(4, 256))
        objects = coded.new_bucket(node, "2+1").add(node.s3(), "o", 4)
        node.answer("cluster", "init")
        self.follow_advice(node)
        node.restart_without(0).answer("device", "remove", node.disks[0])
        coded.settle(node)
        objects.check(node.restart_without(0, 1).s3())

    def test_the_index_of_a_converted_bucket_limits_the_tolerance(self):
        node = self.enterContext(coded.Disks(3, 256))
        coded.new_bucket(node, "2+1")
        node.answer("pool", "create", "weak", "--replicas", "1")
        node.answer("bucket", "create", "old", "--pool", "weak")
        coded.await_tolerance(node, "ec", 1)
        node.answer("bucket", "convert", "old", "--pool", "ec", "--wait")
        coded.settle(node)
        coded.await_tolerance(node, "ec", 0)
        self.follow_advice(node)
        coded.await_tolerance(node, "ec", 1)

    def test_forming_a_cluster_says_that_the_index_gets_fewer_replicas(self):
        node = self.enterContext(coded.Disks(5, 256))
        coded.new_bucket(node, "2+2")
        self.assertIn("from 5 to 3 replicas", node.cli("cluster", "init").stderr)

    def test_forming_a_cluster_says_what_the_system_group_needs(self):
        node = self.enterContext(coded.Disks(6, 256, {"device.protection": "auto"}))
        coded.await_tolerance(node, "objects", 2)
        self.assertIn("keeps its 5 replicas, at most 2 on a node", node.answer("cluster", "init")["warnings"][0])

    def test_two_plus_two_rebuilds_from_two_fragments(self):
        node = self.enterContext(coded.Disks(7, 256, {"cluster.rebuild_after": "5s"}))
        objects = coded.new_bucket(node, "2+2").add(node.s3(), "o", 30, MIB // 4)
        coded.settle(node.restart_without(0, 1))
        self.assertEqual(coded.tolerance(node, "ec"), 2)
        objects.check(node.restart_without(0, 1, 2, 3).s3())

    def test_four_disks_get_the_advice_that_lets_two_fail(self):
        node = self.enterContext(coded.Disks(4, 256))
        objects = coded.new_bucket(node, "2+2").add(node.s3(), "o", 6)
        self.assertEqual(coded.tolerance(node, "ec"), 1)
        self.assertIn("grow to 5 devices", node.health()["advice"][0])
        node.answer("device", "add", node.new_disk())
        self.follow_advice(node)
        self.assertEqual(coded.tolerance(node, "ec"), 2)
        objects.check(node.restart_without(0, 2).s3())

    def test_health_names_the_object_whose_corrupt_page_holds_up_a_rebuild(self):
        node = self.enterContext(coded.Disks(6, 256))
        objects = coded.new_bucket(node).add(node.s3(), "o", 5, 4 * MIB)
        node.stop()
        hit = node.corrupt(objects.body("o3")[2 * MIB + 8192:][:64])
        gone = [disk for disk in node.disks if disk not in hit][:2]
        for disk in gone:
            os.unlink(disk)
        node.start()
        for disk in gone:
            node.answer("device", "add", node.new_disk())
            node.answer("device", "remove", disk, "--lost")
        self.assertRegex(coded.await_problem(node, "objects_lost")["what"], "1 object is lost: data/o3$")
        self.assertEqual([name["key"] for name in node.check_lost()["names"]], ["o3"])
        node.s3().ok("DELETE", "data", "o3")
        del objects.sizes["o3"]
        coded.settle(node)
        objects.check(node.s3())

    def test_a_page_that_can_not_be_decoded_is_left_alone_until_a_removed_disk_replaces_it(self, has_bad_pages=False):
        node = self.enterContext(coded.Disks(3, 256))
        objects = coded.new_bucket(node, "2+1").add(node.s3(), "o", 1, 2 * MIB)
        first, second = (objects.body("o0")[at + 8192:][:64] for at in (0, MIB))
        node.stop()
        kept = next(disk for disk in node.disks if first in pathlib.Path(disk).read_bytes())
        node.start().restart_without(node.disks.index(kept)).replace(kept)
        coded.settle(node)
        node.stop()
        node.corrupt(first)
        node.corrupt(second)
        if has_bad_pages:
            near, far = (objects.body("o0")[at:][:64] for at in (16384, MIB // 2))
            present, node.disks = node.disks, [kept + ".out"]
            node.corrupt(near), node.corrupt(far)
            node.disks = present
        node.start().cli("check", "scrub")
        coded.await_problem(node, "objects_lost", "data/o0")
        self.assertLess(node.metric("engine_corrupt_pages_total"), 200)
        self.assertEqual(node.answer("device", "salvage", kept + ".out")["restored"], 1)
        node.cli("check", "scrub")
        coded.settle(node)
        objects.check(node.s3())

    def test_a_salvage_reads_around_the_bad_pages_of_the_removed_disk(self):
        self.test_a_page_that_can_not_be_decoded_is_left_alone_until_a_removed_disk_replaces_it(has_bad_pages=True)

    def test_health_names_a_corrupt_object_with_one_copy(self):
        node = self.enterContext(coded.Disks(1, 256))
        node.answer("bucket", "create", "data")
        objects = coded.Objects("data").add(node.s3(), "o", 3)
        node.stop()
        node.corrupt(objects.body("o1")[-4096:][:64])
        node.start().cli("check", "scrub")
        self.assertRegex(coded.await_problem(node, "objects_lost")["what"], "1 object is lost: data/o1$")


class Nodes(CodedTest):
    def test_a_recovery_names_the_coded_pool_whose_disks_bring_it_back(self):
        first = self.enterContext(coded.Disks(2, 256))
        others = self.grow(first, 2, 2)
        objects = coded.new_bucket(first).add(first.s3(), "o", 12)
        coded.settle(first)
        for node in others:
            node.kill()
        eventually(lambda: re.search("pool 'ec'.*OBJECTS ARE LOST", first.cli("cluster", "recover").stdout), "the plan")
        plan = json.loads(first.cli("--json", "cluster", "recover").stdout)
        self.assertIn(("ec", "fragments"), [(loss["pool"], loss["loss"]) for loss in plan["losses"]])
        first.answer("cluster", "recover", "--yes")
        coded.await_problem(first, "objects_lost", "12 objects")
        eventually(lambda: len(first.answer("node", "list")["nodes"]) == 1, "the nodes have left")
        for disk in others[0].disks:
            self.assertGreater(first.answer("device", "salvage", disk)["restored"], 0)
        objects.check(first.s3())

    def test_a_dead_node_with_needed_fragments_is_removed_only_as_lost(self):
        first = self.enterContext(coded.Disks(6, 256))
        objects = coded.new_bucket(first).add(first.s3(), "o", 12)
        second, _ = self.grow(first, 2, 1)
        first.kill()
        eventually(lambda: re.search("pool 'ec'.*--lost", second.cli("node", "remove", first.id, "--dead").stderr),
                   "the refusal names the pool")
        coded.settle(first.start())
        objects.check(first.s3())
        first.kill()
        eventually(lambda: second.cli("node", "remove", first.id, "--lost").returncode == 0, "the node is removed")
        coded.await_problem(second, "objects_lost")

    def test_a_pool_with_objects_is_not_removed_while_its_node_is_down(self):
        first = self.enterContext(coded.Disks(1, 256))
        _, third = self.grow(first, 2, 2)
        third.answer("device", "set", third.disks[1], "--class", "hdd")
        first.answer("pool", "create", "cold", "--replicas", "1", "--class", "hdd", "--storage-class", "GLACIER")
        coded.settle(first)
        first.answer("bucket", "create", "data")
        first.s3().put("data", "o", bytes(MIB), {"x-amz-storage-class": "GLACIER"})
        third.stop()
        eventually(lambda: "down" in [one["state"] for one in first.health()["nodes"]], "it counts as down")
        self.assertIn("still holds objects", first.cli("pool", "remove", "cold").stderr)

    def test_a_protected_node_that_grows_still_survives_two_disks(self):
        first = self.enterContext(coded.Disks(6, 256, {"device.protection": "auto"}))
        first.answer("bucket", "create", "data")
        objects = coded.Objects("data").add(first.s3(), "o", 8, MIB // 4)
        others = self.grow(first, 2, 2)
        coded.await_tolerance(first, "objects", 2)
        coded.await_tolerance(first, "default", 1)
        for node in others:
            node.restart_without(1)
        eventually(lambda: not objects.unreadable(first.s3()), "all objects are served")

    def test_a_node_that_grows_to_three_survives_one_after_the_advice(self):
        first = self.enterContext(coded.Disks(6, 256))
        objects = coded.new_bucket(first).add(first.s3(), "o", 20, MIB // 4)
        second, _ = self.grow(first, 2, 2)
        self.follow_advice(first)
        self.assertEqual(first.answer("pool", "show", "ec")["tolerance"],
                         {"failures": 1, "domain": "node", "limited_by": "data"})
        first.kill()
        eventually(lambda: not objects.unreadable(second.s3()), "the other nodes serve all objects")


if __name__ == "__main__":
    suite.main()
