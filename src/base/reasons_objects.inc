// Objects, identity, backups and files: from 100.
CAIRN_REASON(no_bucket, 100)  // the bucket does not exist, or its name has gone to another one
CAIRN_REASON(no_key, 101)  // the key has no current version
CAIRN_REASON(no_version, 102)  // the key does not have the version that was named
CAIRN_REASON(no_upload, 103)  // the multipart upload does not exist, or has ended
CAIRN_REASON(delete_marker, 104)  // the version that was looked for is a delete marker; details[0] is its id
CAIRN_REASON(no_encryption_key, 105)  // the named encryption key, or that version of it, does not exist
CAIRN_REASON(restricted_key, 106)  // the user is in no group that may use the encryption key
CAIRN_REASON(wrong_customer_key, 107)  // the request lacks the customer's key that the object or upload needs
CAIRN_REASON(object_lost, 108)  // the object's record exists, and its data is gone
CAIRN_REASON(object_locked, 109)  // a retention or a legal hold protects the version
CAIRN_REASON(quota_exceeded, 110)  // of a bucket or of its owner
CAIRN_REASON(unknown_pool, 111)  // no pool has the name that was given for a bucket
CAIRN_REASON(bucket_uncounted, 112)  // the bucket's usage must be counted first
CAIRN_REASON(user_disabled, 113)  // the user is disabled or suspended
CAIRN_REASON(access_denied, 114)  // no policy or ACL allows the request
CAIRN_REASON(access_key_expired, 115)  // the access key has passed its expiry date
CAIRN_REASON(token_expired, 116)  // the identity provider's token has passed its expiry date
CAIRN_REASON(issuer_unreachable, 117)  // the OpenID Connect provider is unavailable or misconfigured
CAIRN_REASON(ldap_unreachable, 118)  // no LDAP server could be opened; the message names them
