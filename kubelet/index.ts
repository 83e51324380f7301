/** The kubelet's entry point. */
export { createCriNodeHost } from './host/cri-node-host.ts'
export { parseCredentialProviders } from './images/credential-provider-config.ts'
export { CredentialProviders } from './images/credential-providers.ts'
export {
  buildWebImages,
  type Image,
  ImageError,
  type ImageStoreConfig,
  loadImages,
  openImageStore,
  webImageNames,
} from './images/index.ts'
export { type Kubelet, startKubelet } from './kubelet.ts'
export type { KubeletConfig } from './kubelet-config.ts'
export { createLinuxNodeHost, type LinuxNodeHostOptions } from './host/linux-node-host.ts'
export type { NodeHost } from './host/node-host.ts'
export {
  createFakeNodeHost,
  type FakeNodeHost,
  type FakeNodeHostOptions,
} from './runtime/fake/fake-node-host.ts'
export { readContainer } from './runtime/oci/container-directory.ts'
export { machineArchitecture } from './runtime/oci/machine.ts'
export { killShim, runningShimOf } from './runtime/oci/shim-process.ts'
export { stopContainersGracefully } from './runtime/oci/shutdown.ts'
export type { HostProcessEntry } from './static/host-processes.ts'
