/**
 * What a cloud is to a cluster: machines, routes and load balancers, each of which it may lack. The shape of
 * Kubernetes' `cloudprovider.Interface`, so that a provider written for one fits the other.
 * Source: k8s.io/cloud-provider cloud.go.
 */
import type { Node, Service } from '../api/persisted.ts'
import type { LoadBalancerStatus, NodeAddress } from '../api/types.ts'
import type { CloudContext } from './context.ts'

export interface CloudProvider {
  /** As `--cloud-provider` names it. */
  readonly name: string
  readonly instances?: Instances | undefined
  readonly routes?: Routes | undefined
  readonly loadBalancers?: LoadBalancers | undefined
}

/** `InstancesV2`. */
export interface Instances {
  /** False only when it is certain that the machine is gone for good: its Node is then deleted. */
  exists(node: Node): Promise<boolean>
  /** Undefined for a machine that is not the cloud's. */
  metadata(node: Node): Promise<InstanceMetadata | undefined>
}

export interface InstanceMetadata {
  /** `<provider>://<id>` */
  readonly providerId: string
  readonly instanceType?: string | undefined
  readonly addresses: readonly NodeAddress[]
  readonly zone?: string | undefined
  readonly region?: string | undefined
}

export interface Route {
  /** Where the pods of a node have their addresses. */
  readonly destinationCidr: string
  /** The node's own address. */
  readonly nodeAddress: string
}

export interface Routes {
  list(): Promise<readonly Route[]>
  create(route: Route): Promise<void>
  delete(route: Route): Promise<void>
}

export interface LoadBalancers {
  /**
   * Called when a manager begins to lead: nothing remembered from before is true any more. Ends with the
   * context.
   */
  initialize?(context: CloudContext): void
  /** Makes it, or makes it as the Service now wants it. @throws Error whose message is told as an event */
  ensure(service: Service, nodes: readonly Node[]): Promise<LoadBalancerStatus>
  /** Nothing happens when there is none. */
  ensureDeleted(service: Service): Promise<void>
}
