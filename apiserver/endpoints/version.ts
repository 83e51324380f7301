/**
 * GET /version. Unlike kube-apiserver, Skedia reports the emulated release in `gitVersion` too, because that
 * is what Helm charts and operators compare.
 */
import { type Features, gitVersionOf } from '../../lib/api/features.ts'
import { version } from '../../lib/platform/version.ts'

export function versionInfoOf(features: Features) {
  return {
    major: '1',
    minor: String(features.minor),
    emulationMajor: '1',
    emulationMinor: String(features.minor),
    minCompatibilityMajor: '1',
    minCompatibilityMinor: String(features.minor - 1),
    gitVersion: `${gitVersionOf(features.version)}+skedia${version}`,
    gitCommit: '0000000000000000000000000000000000000000',
    gitTreeState: 'clean',
    buildDate: '1970-01-01T00:00:00Z',
    goVersion: 'none',
    compiler: 'typescript',
    platform: 'linux/amd64',
  } as const
}
