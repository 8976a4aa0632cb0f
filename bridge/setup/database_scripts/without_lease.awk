# Reads "user NAME", then "lease TIME" in the order of time, and "other TIME" for another role's lease.
# Prints "stray NAME" for a user that no lease can belong to, and "uncertain NAME" for each of a tie.
#
# Vault does not name a lease's user. It puts the time into the name, creates the user, and then issues
# the lease: as a rule within two seconds, and at the latest when its request times out, after 90.
function unix_time(text,  part, count, year, days, offset) {
  count = split(text, part, /[-T:+Z]/)
  year = part[1] - (part[2] < 3)  # years begin in March, so that a leap day comes last
  days = 365 * year + int(year / 4) - int(year / 100) + int(year / 400) - 719469
  days += int((153 * ((part[2] + 9) % 12) + 2) / 5) + part[3]
  offset = count == 8 ? part[7] * 3600 + part[8] * 60 : 0
  if (text !~ /[+]/) offset = -offset
  return days * 86400 + part[4] * 3600 + part[5] * 60 + int(part[6]) - offset
}
function follows(lease, user, seconds) {
  return issued[lease] >= named[user] && issued[lease] <= named[user] + seconds
}
# If this user may have a lease, then the user that the lease was counted for may have none.
function doubt(user,  lease) {
  verdict[user] = "stray"
  for (lease in issued) {
    if (!follows(lease, user, lease in holder ? 9 : 90)) continue
    verdict[user] = "uncertain"
    if (lease in holder && !(holder[lease] in verdict)) doubt(holder[lease])
  }
}

$1 == "user" && match($2, /-[0-9]+$/) && RLENGTH == 11 { named[$2] = substr($2, RSTART + 1) + 0 }
$1 == "lease" || $1 == "other" { issued[NR] = unix_time($2) }
# Taking the oldest user leaves the fewest without a lease.
$1 == "lease" {
  oldest = ""
  for (user in named) {
    if (user in counted || !follows(NR, user, 2)) continue
    if (oldest == "" || named[user] < named[oldest]) oldest = user
  }
  if (oldest != "") { holder[NR] = oldest; counted[oldest] = 1 }
}
END {
  for (user in named) if (!(user in counted)) doubt(user)
  for (user in verdict) print verdict[user], user
}
