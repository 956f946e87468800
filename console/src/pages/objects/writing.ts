// What uploads, new folders and restores share, so that each works with every setting of a bucket.
import { ApiError } from "../../api/client";
import { queryClient } from "../../api/queries";
import { s3, type S3Request, textOf } from "../../api/s3";

export const ENCRYPTION = "x-amz-server-side-encryption";
export const KMS_KEY = "x-amz-server-side-encryption-aws-kms-key-id";
const MOST_PARTS = 10_000;
const PART_ATTEMPTS = 4;
const CHECKSUM_STEP_BYTES = 4 * 2 ** 20;

const CRC_TABLE = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte;
  for (let bit = 0; bit < 8; ++bit) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  return crc;
});

function extendCrc(crc: number, bytes: Uint8Array): number {
  for (let at = 0; at < bytes.length; ++at) crc = (crc >>> 8) ^ (CRC_TABLE[(crc ^ (bytes[at] ?? 0)) & 255] ?? 0);
  return crc;
}

/** Object lock requires one. It is CRC-32 because a page without TLS has no access to the browser's hashes. */
export async function checksumOf(body: Blob): Promise<Record<string, string>> {
  let crc = -1;
  for (let offset = 0; offset < body.size; offset += CHECKSUM_STEP_BYTES) {
    crc = extendCrc(crc, new Uint8Array(await body.slice(offset, offset + CHECKSUM_STEP_BYTES).arrayBuffer()));
  }
  return {
    "x-amz-checksum-crc32": btoa(String.fromCharCode(...[24, 16, 8, 0].map((shift) => (~crc >>> shift) & 255))),
  };
}

/** The bucket's default as headers, which its policy may require. If it can't be read, it applies without them. */
export function encryptionOf(bucket: string): Promise<Record<string, string>> {
  const queryFn = async (): Promise<Record<string, string>> => {
    const response = await s3({ method: "GET", query: { bucket, encryption: "" } }).catch(() => undefined);
    const rule = response?.document?.querySelector("ApplyServerSideEncryptionByDefault") ?? null;
    const [algorithm, key] = [textOf(rule, "SSEAlgorithm"), textOf(rule, "KMSMasterKeyID")];
    return { ...(algorithm && { [ENCRYPTION]: algorithm }), ...(key && { [KMS_KEY]: key }) };
  };
  return queryClient.fetchQuery({ queryKey: ["encryption", bucket], queryFn, staleTime: 2000 });
}

export async function putObject(bucket: string, key: string, body: Blob, more: Partial<S3Request>): Promise<void> {
  const headers = { ...(await encryptionOf(bucket)), ...(await checksumOf(body)), ...more.headers };
  await s3({ ...more, method: "PUT", query: { bucket, key }, body, headers });
}

async function sendPart(request: S3Request): Promise<string> {
  for (let attempt = 1; ; ++attempt) {
    try {
      const { document, headers } = await s3(request);
      return textOf(document, "ETag") || (headers["etag"] ?? "");
    } catch (error) {
      const mayPass = error instanceof ApiError && (error.status === 0 || error.status >= 500);
      if (!mayPass || attempt === PART_ATTEMPTS || request.signal?.aborted) throw error;
      await new Promise((resolve) => setTimeout(resolve, attempt * 2000));
    }
  }
}

interface Multipart {
  bytes: number;
  leastPartBytes: number;
  headers: Record<string, string>;
  /** Headers of the completion. */
  condition?: Record<string, string>;
  /** Runs after the last part. If it throws, the upload is aborted. */
  beforeCompletion?: () => Promise<void>;
  signal: AbortSignal;
  /** From then on, the signal has no effect. */
  onCommit?: () => void;
  part: (start: number, end: number) => Partial<S3Request> | Promise<Partial<S3Request>>;
}

export async function putInParts(bucket: string, key: string, upload: Multipart): Promise<void> {
  const { bytes, headers, signal } = upload;
  const created = await s3({ method: "POST", query: { bucket, key, uploads: "" }, body: new Blob(), headers });
  const query = { bucket, key, uploadId: textOf(created.document, "UploadId") };
  const partBytes = Math.max(upload.leastPartBytes, Math.ceil(bytes / MOST_PARTS));
  try {
    let parts = "";
    for (let offset = 0, number = 1; offset < bytes; offset += partBytes, ++number) {
      const part = await upload.part(offset, Math.min(offset + partBytes, bytes));
      const partQuery = { ...part.query, ...query, partNumber: String(number) };
      const etag = await sendPart({ ...part, method: "PUT", query: partQuery, signal });
      parts += `<Part><PartNumber>${number}</PartNumber><ETag>${etag}</ETag></Part>`;
    }
    await upload.beforeCompletion?.();
    const body = `<CompleteMultipartUpload>${parts}</CompleteMultipartUpload>`;
    await s3({ method: "POST", query, body, headers: upload.condition, signal, onCommit: () => upload.onCommit?.() });
  } catch (error) {
    // Parts count against quotas.
    await s3({ method: "DELETE", query }).catch(() => undefined);
    throw error;
  }
}
