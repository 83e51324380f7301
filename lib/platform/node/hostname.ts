/** The name and address of this machine. */
import { existsSync, readFileSync } from 'node:fs'
import { hostname, networkInterfaces } from 'node:os'

/** In lower case, as Kubernetes uses it. */
export function readHostname(): string {
  return hostname().trim().toLowerCase()
}

/** The IPv4 address of the interface with the default route, if there is one. Linux only. */
export function readDefaultAddress(): string | undefined {
  const routes = existsSync('/proc/net/route') ? readFileSync('/proc/net/route', 'utf8') : ''
  const [, name = ''] = /^(\S+)\t0{8}\t(?:\S+\t){5}0{8}\t/m.exec(routes) ?? []
  return networkInterfaces()[name]?.find(({ family }) => family === 'IPv4')?.address
}
