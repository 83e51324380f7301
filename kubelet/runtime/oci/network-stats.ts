/** Reads the interface counters of a process's network namespace from `/proc/<pid>/net/dev`. */
import type { Files } from '../../../lib/platform/files.ts'
import type { InterfaceStats } from '../oci-runtime.ts'

/** Omits loopback and veth interfaces, as cAdvisor does. Empty if the process has exited. */
export function readNetworkStats(files: Files, pid: number): readonly InterfaceStats[] {
  let text: string
  try {
    text = files.readText(`/proc/${pid}/net/dev`)
  } catch {
    return []
  }
  return Array.from(text.matchAll(/^ *(?!lo:|veth)([^\s:]+): *(.*)$/gm), ([, name = '', columns = '']) => {
    const counters = columns.split(/ +/).map(Number)
    const direction = (offset: number): InterfaceStats['receive'] => {
      const [bytes = 0, packets = 0, errors = 0, dropped = 0] = counters.slice(offset)
      return { bytes, packets, errors, dropped }
    }
    return { name, receive: direction(0), transmit: direction(8) }
  })
}
