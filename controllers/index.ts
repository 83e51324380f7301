/** The entry point of the controllers module. */
export { controllers as controllerCatalog } from './catalog.ts'
export type { ControllerManagerConfig, ControllerPlatform } from './framework/controller.ts'
export {
  type ControllerManager,
  type ControllerManagerStatus,
  leaseName as controllerManagerLeaseName,
  startControllerManager,
} from './manager.ts'
