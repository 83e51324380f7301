/**
 * A cloud provider offers instances, routes and load balancers, each optional. It mirrors Kubernetes'
 * `cloudprovider.Interface`. Source: k8s.io/cloud-provider cloud.go.
 */
import type { Node, Service } from '../../lib/api/persisted.ts'
import type { LoadBalancerStatus, NodeAddress } from '../../lib/api/types.ts'
import type { ControllerSetup } from '../framework/controller.ts'

export interface CloudProvider {
  /** The value of `--cloud-provider`. */
  readonly name: string
  readonly instances?: Instances | undefined
  readonly routes?: CloudRoutes | undefined
  readonly loadBalancers?: LoadBalancers | undefined
}

/** `InstancesV2`. */
export interface Instances {
  /** Must return false only if the instance is permanently gone, because its Node is then deleted. */
  exists(node: Node): Promise<boolean>
  /** Undefined if the provider does not manage the node. */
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

export interface CloudRoute {
  /** The node's pod CIDR. */
  readonly destinationCidr: string
  /** The next hop. */
  readonly nodeAddress: string
}

export interface CloudRoutes {
  list(): Promise<readonly CloudRoute[]>
  create(route: CloudRoute): Promise<void>
  delete(route: CloudRoute): Promise<void>
}

export interface LoadBalancers {
  /** Called when a manager prepares a term. Cached state from before is stale. Tasks end with the term. */
  initialize?(setup: ControllerSetup): void
  /**
   * Creates or updates the load balancer. `services` has all Services, for a provider that allocates
   * addresses.
   * @throws Error, whose message becomes an Event
   */
  ensure(service: Service, nodes: readonly Node[], services: readonly Service[]): Promise<LoadBalancerStatus>
  /** Idempotent. */
  ensureDeleted(service: Service): Promise<void>
}
