/** The entry point of cluster DNS. */
export { startRelay } from './relay.ts'
export { type Dns, type DnsConfig, type DnsPlatform, startDns } from './dns.ts'
