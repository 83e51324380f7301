/**
 * What Skedia does about each of Kubernetes' feature gates. A gate that is in neither list keeps its default:
 * Skedia has the feature if it is on, and lacks it if it is off.
 */
import type { gateStates } from './generated/releases.ts'

type UpstreamGate = keyof typeof gateStates

/** The gates that the code reads. */
export const switchableGates = [
  'HPAConfigurableTolerance',
  'MutatingAdmissionPolicy',
  'PodLevelResources',
  'WatchList',
] as const satisfies readonly UpstreamGate[]

export type Gate = (typeof switchableGates)[number]

/** Gates that are on by default in some release, although Skedia lacks the feature. */
export const missingGates: readonly UpstreamGate[] = [
  'APIServerTracing',
  'ContainerCheckpoint',
  'CPUManagerPolicyBetaOptions',
  'CPUManagerPolicyOptions',
  'ExternalServiceAccountTokenSigner',
  'GracefulNodeShutdown',
  'GracefulNodeShutdownBasedOnPodPriority',
  'ImageMaximumGCAge',
  'KubeletPodResourcesDynamicResources',
  'KubeletPodResourcesGet',
  'KubeletPodResourcesListUseActivePods',
  'KubeletServiceAccountTokenForCredentialProviders',
  'KubeletTracing',
  'NodeLogQuery',
  'NodeSwap',
  'SELinuxChangePolicy',
  'SELinuxMountReadWriteOncePod',
  'StructuredAuthenticationConfigurationEgressSelector',
  'SystemdWatchdog',
  'TopologyManagerPolicyBetaOptions',
  'TopologyManagerPolicyOptions',
  'UnknownVersionInteroperabilityProxy',
  'WindowsGracefulNodeShutdown',
  'WinDSR',
  'WinOverlay',
]

/** Skedia 0.3.0 had these features although they are off in Kubernetes 1.33. */
export const gatesOf030: readonly Gate[] = ['HPAConfigurableTolerance', 'PodLevelResources', 'WatchList']
