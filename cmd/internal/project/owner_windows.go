package project

import "golang.org/x/sys/windows"

// isOwn reports whether a file belongs to the user of this process, or to one of its groups: the files of an
// administrator belong to the group.
func isOwn(path string) bool {
	descriptor, err := windows.GetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, windows.OWNER_SECURITY_INFORMATION)
	if err != nil {
		return false
	}
	owner, _, err := descriptor.Owner()
	if err != nil {
		return false
	}
	isMember, err := windows.Token(0).IsMember(owner)
	return err == nil && isMember
}
