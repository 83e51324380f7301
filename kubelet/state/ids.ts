/**
 * Recognizes the ids in the names of a node's files. Log collectors, CSI drivers and users write into the
 * same directories, so an unknown file counts as an orphan only if its name has one of these forms.
 */

/** A UUID from the apiserver, or the hash of a static pod. */
export function isPodUid(text: string): boolean {
  return /^([\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}|[\da-f]{32})$/.test(text)
}

/**
 * Whether the text is a SHA-256 digest in hex. The ids of sandboxes, and of containers from early releases,
 * are shortened to 40 digits.
 */
export function isContainerId(text: string): boolean {
  return /^([\da-f]{40}|[\da-f]{64})$/.test(text)
}
