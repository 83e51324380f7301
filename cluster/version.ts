/** The version that Skedia reports. */
export { version } from '../platform/version.ts'
