/** The name of this machine. */
import { hostname } from 'node:os'

/** In lower case, as Kubernetes uses it. */
export function readHostname(): string {
  return hostname().trim().toLowerCase()
}
