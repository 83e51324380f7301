/** The versions that Skedia reports. */
export { version } from '../platform/version.ts'

/** What nodes report as `kubeletVersion` and the apiserver as `gitVersion`. */
export const kubernetesVersion = 'v1.33.0'
