/**
 * Validates paths that must not escape their volume.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go.
 */

export function backstepProblems(path: string): readonly string[] {
  return path.split('/').includes('..') ? ["must not contain '..'"] : []
}

export function localPathProblems(path: string): readonly string[] {
  return path.startsWith('/') ? ['must be a relative path'] : backstepProblems(path)
}

/** Names that start with `..` are reserved: the kubelet uses `..data` to update a volume atomically. */
export function filePathProblems(path: string): readonly string[] {
  return /^\.\.[^/]/.test(path) ? ["must not start with '..'"] : localPathProblems(path)
}
