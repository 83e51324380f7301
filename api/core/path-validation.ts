/**
 * Rules for paths that must not lead out of their volume. Source: kubernetes
 * pkg/apis/core/validation/validation.go.
 */

export function backstepProblems(path: string): readonly string[] {
  return path.split('/').includes('..') ? ["must not contain '..'"] : []
}

export function localPathProblems(path: string): readonly string[] {
  return path.startsWith('/') ? ['must be a relative path'] : backstepProblems(path)
}

/** Names that begin with two dots are the kubelet's, which swaps a volume's files through `..data`. */
export function filePathProblems(path: string): readonly string[] {
  return /^\.\.[^/]/.test(path) ? ["must not start with '..'"] : localPathProblems(path)
}
