/** The version that Skedia reports. */
export { version } from '../lib/platform/version.ts'
