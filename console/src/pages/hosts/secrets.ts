// Secrets of hosts. The node stores them, and never returns one.

function crc32(bytes: Uint8Array): number {
  let crc = ~0;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; ++bit) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  }
  return ~crc;
}

/** As `nvme gen-dhchap-key` makes it: 32 bytes and their CRC-32. */
export function newNvmeSecret(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(36));
  new DataView(bytes.buffer).setInt32(32, crc32(bytes.subarray(0, 32)), true);
  return `DHHC-1:00:${btoa(String.fromCharCode(...bytes))}:`;
}

/** 16 characters, the most that every iSCSI initiator takes. */
export function newChapSecret(): string {
  const alphabet = "abcdefghijkmnpqrstuvwxyz23456789";
  return Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => alphabet[byte % alphabet.length]).join("");
}
