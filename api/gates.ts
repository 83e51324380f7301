/**
 * What Skedia does about each of Kubernetes' feature gates. A gate that is in neither list keeps its default:
 * Skedia has the feature if it is on, and lacks it if it is off.
 */
import type { gateStates } from './generated/releases.ts'

export type UpstreamGate = keyof typeof gateStates

/** The gates that the code reads. */
export const switchableGates = [
  'AuthorizePodWebsocketUpgradeCreatePermission',
  'ClearingNominatedNodeNameAfterBinding',
  'ComponentFlagz',
  'ComponentStatusz',
  'ConstrainedImpersonation',
  'ContainerRestartRules',
  'ContainerStopSignals',
  'CRDObservedGenerationTracking',
  'CSIServiceAccountTokenSecrets',
  'CustomCPUCFSQuotaPeriod',
  'DeploymentReplicaSetTerminatingReplicas',
  'DRAAdminAccess',
  'DRAConsumableCapacity',
  'DRADeviceBindingConditions',
  'DRADeviceTaints',
  'DRAPartitionableDevices',
  'DRAPrioritizedList',
  'DRAResourceClaimGranularStatusAuthorization',
  'DynamicResourceAllocation',
  'EnvFiles',
  'ExternalServiceAccountTokenSigner',
  'HostnameOverride',
  'HPAConfigurableTolerance',
  'ImageVolume',
  'InPlacePodLevelResourcesVerticalScaling',
  'InPlacePodVerticalScalingInitContainers',
  'KubeletCrashLoopBackOffMax',
  'KubeletEnsureSecretPulledImages',
  'KubeletPodResourcesDynamicResources',
  'KubeletPodResourcesGet',
  'KubeletPodResourcesListUseActivePods',
  'KubeletPSI',
  'KubeletServiceAccountTokenForCredentialProviders',
  'MatchLabelKeysInPodTopologySpreadSelectorMerge',
  'MaxUnavailableStatefulSet',
  'MutableCSINodeAllocatableCount',
  'MutablePodResourcesForSuspendedJobs',
  'MutableSchedulingDirectivesForSuspendedJobs',
  'MutatingAdmissionPolicy',
  'NodeDeclaredFeatures',
  'NominatedNodeNameForExpectation',
  'PodLevelResources',
  'PodObservedGenerationTracking',
  'PodTopologyLabelsAdmission',
  'PreferSameTrafficDistribution',
  'RelaxedServiceNameValidation',
  'ReloadKubeletClientCAFile',
  'ResourceHealthStatus',
  'ResourceHealthStatusMessage',
  'RestartAllContainersOnContainerExits',
  'StrictIPCIDRValidation',
  'TokenRequestServiceAccountUIDValidation',
  'VolumeAttributesClass',
  'WatchList',
] as const satisfies readonly UpstreamGate[]

export type Gate = (typeof switchableGates)[number]

export function isSwitchable(name: string): name is Gate {
  return switchableGates.some((gate) => gate === name)
}

/** Gates that are on by default in some release, although Skedia lacks the feature. */
export const missingGates: readonly UpstreamGate[] = [
  'APIServerTracing',
  'ContainerCheckpoint',
  'CPUManagerPolicyBetaOptions',
  'CPUManagerPolicyOptions',
  'DRAExtendedResource',
  'GracefulNodeShutdown',
  'GracefulNodeShutdownBasedOnPodPriority',
  'ImageMaximumGCAge',
  'KubeletTracing',
  'NodeLogQuery',
  'NodeSwap',
  'SELinuxChangePolicy',
  'SELinuxMountReadWriteOncePod',
  'SizeBasedListCostEstimate',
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
export const gatesOf030: readonly Gate[] = [
  'ContainerStopSignals',
  'HPAConfigurableTolerance',
  'MaxUnavailableStatefulSet',
  'PodLevelResources',
  'WatchList',
]
