/** Feature detection by etcd version. */

/**
 * Whether responses to progress requests are reliable. Before 3.4.31 and 3.5.13 they could overtake events
 * (etcd 15220, 17507). Source: kube-apiserver `storage/feature/feature_support_checker.go`.
 */
export function supportsProgress(version: string): boolean {
  const match = /^v?(\d+)\.(\d+)\.(\d+)/.exec(version)
  if (match === null) return false
  const [major = 0, minor = 0, patch = 0] = match.slice(1).map(Number)
  if (major !== 3) return major > 3
  if (minor === 4) return patch >= 31
  return minor === 5 ? patch >= 13 : minor > 5
}
