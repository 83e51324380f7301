/** The module's entry point: the cloud controllers and the local provider. */
import type { ControllerDefinition } from '../framework/controller.ts'
import { cloudNodeController, cloudNodeLifecycleController } from './node-controller.ts'
import type { CloudProvider } from './provider.ts'
import { routeController } from './route-controller.ts'
import { serviceController } from './service-controller.ts'

export { createLocalCloud, type LocalCloudConfig } from './local-cloud.ts'
export type { CloudProvider } from './provider.ts'
export { isBalancerNode } from './service-controller.ts'

/** The controllers for the interfaces that the provider implements. */
export function cloudControllers(provider: CloudProvider): readonly ControllerDefinition[] {
  const { instances, routes, loadBalancers } = provider
  return [
    ...(instances ? [cloudNodeController(instances), cloudNodeLifecycleController(instances)] : []),
    ...(routes ? [routeController(routes)] : []),
    ...(loadBalancers ? [serviceController(loadBalancers)] : []),
  ]
}
