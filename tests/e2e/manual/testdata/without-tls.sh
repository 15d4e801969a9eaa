# Starts a new member with the settings in security.md, but without TLS. The omitted settings remain in tls.yaml.
systemctl stop upkeep
rm -r ~/data
sed -n '/^feature-gates/,$p' upkeep.yaml >tls.yaml
sed -i -e '/^feature-gates/,$d' -e 's/https:/http:/g' upkeep.yaml
systemctl start --no-block upkeep
