/** The host's nftables table for a range of load balancers. No two clusters on a host share a range. */
export function balancerTableOf(cidr: string): string {
  return `skedia_balancers_${cidr.replaceAll(/\W/g, '_')}`
}
