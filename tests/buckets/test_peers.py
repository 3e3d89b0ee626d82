"""The servers behave as the other tests assume."""


def test_scenario_02_only_garage_ignores_conditional_requests(minio, garage):
    for store, status in ((minio, 412), (garage, 200)):
        bucket = store.new_bucket()
        bucket.put("k", b"first")
        assert store.call("PUT", f"/{bucket.name}/k", body=b"second", more={"if-none-match": "*"}).status == status
