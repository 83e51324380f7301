/** The front door of the cluster's name server. */
export { startRelay } from './relay.ts'
export { type Dns, type DnsConfig, type DnsPlatform, startDns } from './dns.ts'
