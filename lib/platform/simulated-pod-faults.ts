/**
 * The faults of pods that exist only in a kubelet's memory. A pod is named by its UID, or as
 * `pod/NAMESPACE/NAME`.
 */
export interface SimulatedPodFaults {
  /** Kills the pod's containers. False if none is running on this node. */
  kill(pod: string): Promise<boolean>
  /** Makes these the only pods in which no container may start. */
  hold(pods: readonly string[]): void
  isRunning(pod: string): Promise<boolean>
}
