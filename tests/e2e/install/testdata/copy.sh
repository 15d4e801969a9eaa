# Creates ./root, a copy of this machine's file system. All changes to the copy stay in memory; the machine itself is only read.
# Must be run in an empty directory.
mount -t tmpfs none .
cd "$PWD" # enter the new mount; until here, the shell is still in the directory below it
mkdir upper work root
mount -t overlay overlay -o "lowerdir=/,upperdir=upper,workdir=work" root
